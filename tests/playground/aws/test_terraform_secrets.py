"""Terraform's Secrets Manager resources: applied, unchanged, changed and destroyed."""

import json
from typing import TYPE_CHECKING

import boto3
from here import HERE
from test_terraform import Terraform

if TYPE_CHECKING:
    from pathlib import Path

SECRETS = boto3.client("secretsmanager", **HERE)
CONFIGURATION = """
terraform {
  required_providers {
    aws = { source = "hashicorp/aws", version = "6.46.0" }
  }
}
provider "aws" {
  region = "eu-west-1"
}
variable "revision" { default = 1 }
locals {
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Sid       = "Revision${var.revision}"
      Effect    = "Allow"
      Principal = { AWS = "arn:aws:iam::000000000000:root" }
      Action    = "secretsmanager:GetSecretValue"
      Resource  = "*"
    }]
  })
}
resource "aws_secretsmanager_secret" "login" {
  name                    = "shop/login"
  description             = var.revision == 1 ? "The first login" : null
  kms_key_id              = "alias/shop-${var.revision}"
  recovery_window_in_days = 0
  tags                    = { "revision-${var.revision}" = "yes" }
  replica {
    region = "eu-west-${var.revision + 1}"
  }
}
resource "aws_secretsmanager_secret_version" "login" {
  secret_id     = aws_secretsmanager_secret.login.id
  secret_string = "value-${var.revision}"
}
resource "aws_secretsmanager_secret_policy" "login" {
  secret_arn          = aws_secretsmanager_secret.login.arn
  block_public_policy = true
  policy              = local.policy
}
resource "aws_secretsmanager_secret" "key" {
  name_prefix = "key-"
  policy      = local.policy
}
resource "aws_secretsmanager_secret_version" "key" {
  secret_id      = aws_secretsmanager_secret.key.id
  secret_binary  = base64encode("key")
  version_stages = ["AWSCURRENT", "revision-${var.revision}"]
}
resource "aws_rds_cluster" "shop" {
  cluster_identifier          = "shop"
  engine                      = "aurora-mysql"
  master_username             = "boss"
  manage_master_user_password = true
  skip_final_snapshot         = true
}
resource "aws_secretsmanager_secret_rotation" "shop" {
  secret_id = aws_rds_cluster.shop.master_user_secret[0].secret_arn
  rotation_rules {
    schedule_expression = "rate(${var.revision * 10} days)"
  }
}
"""


def test_secrets_are_applied_changed_and_destroyed(tmp_path: Path) -> None:
    terraform = Terraform(tmp_path, CONFIGURATION)
    terraform.apply()
    terraform.apply("revision=2")
    assert SECRETS.get_secret_value(SecretId="shop/login")["SecretString"] == "value-2"
    assert SECRETS.describe_secret(SecretId="shop/login")["Tags"] == [{"Key": "revision-2", "Value": "yes"}]
    policy = json.loads(SECRETS.get_resource_policy(SecretId="shop/login")["ResourcePolicy"])
    assert policy["Statement"][0]["Sid"] == "Revision2"
    (managed,) = SECRETS.list_secrets(Filters=[{"Key": "owning-service", "Values": ["rds"]}])["SecretList"]
    assert managed["RotationRules"] == {"ScheduleExpression": "rate(20 days)"}
    terraform.run("destroy", "-auto-approve")
    assert SECRETS.list_secrets()["SecretList"] == []
