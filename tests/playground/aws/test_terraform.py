"""What people describe to Terraform: applied, unchanged, changed and destroyed by the provider of HashiCorp."""

import json
import os
import subprocess
from typing import TYPE_CHECKING

import boto3
import pymysql
from here import HERE
from shop import RDS, cluster

if TYPE_CHECKING:
    from pathlib import Path

CONFIGURATION = """
terraform {
  required_providers {
    aws = { source = "hashicorp/aws", version = "6.46.0" }
  }
}
provider "aws" {
  region = "eu-west-1"
}
variable "instances" { default = 2 }
variable "connections" { default = 150 }
resource "aws_db_subnet_group" "shop" {
  name       = "shop"
  subnet_ids = ["subnet-1", "subnet-2"]
}
resource "aws_rds_cluster_parameter_group" "shop" {
  name   = "shop"
  family = "aurora-mysql8.0"
  parameter {
    name  = "max_connections"
    value = var.connections
  }
}
resource "aws_rds_cluster" "shop" {
  cluster_identifier              = "shop"
  engine                          = "aurora-mysql"
  engine_mode                     = "ENGINE_MODE"
  master_username                 = "boss"
  master_password                 = "secret-word"
  database_name                   = "app"
  backup_retention_period         = 7
  db_subnet_group_name            = aws_db_subnet_group.shop.name
  db_cluster_parameter_group_name = aws_rds_cluster_parameter_group.shop.name
  skip_final_snapshot             = true
  tags                            = { env = "test" }
}
resource "aws_rds_cluster_instance" "shop" {
  count              = var.instances
  identifier         = "shop-${count.index}"
  cluster_identifier = aws_rds_cluster.shop.id
  engine             = aws_rds_cluster.shop.engine
  instance_class     = "db.r6g.large"
}
output "writer" { value = aws_rds_cluster.shop.endpoint }
"""
ENDPOINT = """
resource "aws_rds_cluster_endpoint" "reports" {
  cluster_identifier          = aws_rds_cluster.shop.id
  cluster_endpoint_identifier = "reports"
  custom_endpoint_type        = "READER"
  static_members              = [aws_rds_cluster_instance.shop[1].id]
}
"""


# These resources send the calls and fields that the module terraform-aws-modules/rds-aurora sends for MySQL.
PRODUCTION = """
provider "aws" {
  region = "eu-west-1"
}
variable "instances" { default = 2 }
variable "logs" {
  type    = list(string)
  default = ["audit", "error", "general", "slowquery"]
}
variable "network" { default = "10.1.0.0/24" }
variable "stage" { default = "test" }
locals {
  tags = { stage = var.stage }
  cluster_parameters = {
    connect_timeout                 = ["30", "immediate"]
    innodb_lock_wait_timeout        = ["70", "immediate"]
    max_allowed_packet              = ["33554432", "immediate"]
    log_bin_trust_function_creators = ["1", "immediate"]
    require_secure_transport        = ["ON", "immediate"]
    aurora_parallel_query           = ["0", "pending-reboot"]
    binlog_format                   = ["ROW", "pending-reboot"]
    gtid-mode                       = ["OFF", "pending-reboot"]
    log_output                      = ["FILE", "pending-reboot"]
    tls_version                     = ["TLSv1.2", "pending-reboot"]
  }
  instance_parameters = {
    connect_timeout = "40"
    general_log     = "0"
    long_query_time = "3"
    max_connections = "{DBInstanceClassMemory/12582880}"
    slow_query_log  = "1"
  }
}
resource "aws_db_subnet_group" "orders" {
  name       = "orders"
  subnet_ids = ["subnet-1", "subnet-2"]
  tags       = local.tags
}
resource "aws_security_group" "app" {
  name   = "app"
  vpc_id = "vpc-1"
  egress {
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    cidr_blocks = ["0.0.0.0/0"]
  }
}
resource "aws_security_group" "orders" {
  name_prefix = "orders-"
  vpc_id      = "vpc-1"
  tags        = local.tags
}
resource "aws_vpc_security_group_ingress_rule" "orders" {
  security_group_id = aws_security_group.orders.id
  cidr_ipv4         = var.network
  ip_protocol       = "tcp"
  from_port         = 3306
  to_port           = 3306
  tags              = local.tags
}
resource "aws_vpc_security_group_egress_rule" "orders" {
  security_group_id            = aws_security_group.orders.id
  referenced_security_group_id = aws_security_group.app.id
  ip_protocol                  = "tcp"
  from_port                    = 443
  to_port                      = 443
}
resource "aws_rds_cluster_parameter_group" "orders" {
  name_prefix = "orders-"
  family      = "aurora-mysql8.4"
  tags        = local.tags
  dynamic "parameter" {
    for_each = local.cluster_parameters
    content {
      name         = parameter.key
      value        = parameter.value[0]
      apply_method = parameter.value[1]
    }
  }
}
resource "aws_db_parameter_group" "orders" {
  name_prefix = "orders-"
  family      = "aurora-mysql8.4"
  tags        = local.tags
  dynamic "parameter" {
    for_each = local.instance_parameters
    content {
      name  = parameter.key
      value = parameter.value
    }
  }
}
resource "aws_rds_cluster" "orders" {
  cluster_identifier              = "orders"
  engine                          = "aurora-mysql"
  engine_version                  = "8.4.mysql_aurora.8.4.7"
  master_username                 = "root"
  manage_master_user_password     = true
  database_name                   = "orders"
  port                            = 3306
  storage_encrypted               = true
  copy_tags_to_snapshot           = true
  monitoring_interval             = 0
  enable_local_write_forwarding   = true
  enabled_cloudwatch_logs_exports = var.logs
  db_subnet_group_name            = aws_db_subnet_group.orders.name
  db_cluster_parameter_group_name = aws_rds_cluster_parameter_group.orders.id
  vpc_security_group_ids          = [aws_security_group.orders.id]
  apply_immediately               = true
  skip_final_snapshot             = true
  tags                            = local.tags
}
resource "aws_rds_cluster_instance" "orders" {
  count                   = var.instances
  identifier              = "orders-${count.index}"
  cluster_identifier      = aws_rds_cluster.orders.id
  engine                  = "aurora-mysql"
  engine_version          = "8.4"
  instance_class          = count.index == 0 ? "db.r8g.large" : "db.r8g.xlarge"
  publicly_accessible     = count.index == 0
  promotion_tier          = count.index
  copy_tags_to_snapshot   = true
  monitoring_interval     = 0
  db_subnet_group_name    = aws_db_subnet_group.orders.name
  db_parameter_group_name = aws_db_parameter_group.orders.id
  apply_immediately       = true
  tags                    = local.tags
}
resource "aws_rds_cluster_role_association" "orders" {
  db_cluster_identifier = aws_rds_cluster.orders.id
  feature_name          = "s3Import"
  role_arn              = "arn:aws:iam::000000000000:role/import"
}
resource "aws_rds_cluster_activity_stream" "orders" {
  resource_arn = aws_rds_cluster.orders.arn
  mode         = "async"
  kms_key_id   = "key-1"
  depends_on   = [aws_rds_cluster_instance.orders]
}
resource "aws_secretsmanager_secret_rotation" "orders" {
  secret_id = aws_rds_cluster.orders.master_user_secret[0].secret_arn
  rotation_rules {
    schedule_expression = "rate(30 days)"
  }
}
resource "aws_secretsmanager_secret" "login" { name = "login" }
resource "aws_db_cluster_snapshot" "orders" {
  db_cluster_identifier          = aws_rds_cluster_instance.orders[0].cluster_identifier
  db_cluster_snapshot_identifier = "orders"
}
resource "aws_rds_cluster" "restored" {
  cluster_identifier  = "restored"
  engine              = "aurora-mysql"
  database_name       = "orders"
  snapshot_identifier = aws_db_cluster_snapshot.orders.id
  skip_final_snapshot = true
}
"""


class Terraform:
    def __init__(self, folder: Path, configuration: str) -> None:
        (folder / "main.tf").write_text(configuration)
        plugins = json.dumps(os.environ["TERRAFORM_PLUGINS"])
        settings = folder / "terraform.rc"
        settings.write_text(
            f"disable_checkpoint = true\nprovider_installation {{\n  filesystem_mirror {{\n    path = {plugins}\n  }}\n}}\n"
        )
        self.folder, self.environment = folder, os.environ | {"TF_CLI_CONFIG_FILE": str(settings)}
        self.run("init")

    def run(self, *words: str, codes: tuple[int, ...] = (0,)) -> str:
        command = ["terraform", *words, "-no-color"]
        done = subprocess.run(
            command, cwd=self.folder, env=self.environment, capture_output=True, text=True, check=False
        )
        assert done.returncode in codes, f"{command}\n{done.stdout}\n{done.stderr}"
        return done.stdout

    def apply(self, *variables: str) -> None:
        """Applies, after which there is nothing left to change."""
        said = [f"-var={variable}" for variable in variables]
        self.run("apply", "-auto-approve", *said)
        # With this option 0 means that nothing would change, and 2 that something would.
        self.run("plan", "-detailed-exitcode", *said)


def test_a_cluster_is_applied_changed_and_destroyed(tmp_path: Path) -> None:
    terraform = Terraform(tmp_path, CONFIGURATION.replace("ENGINE_MODE", "provisioned") + ENDPOINT)
    terraform.apply()
    terraform.apply("instances=3", "connections=160")
    writer = json.loads(terraform.run("output", "-json"))["writer"]["value"]
    login = ["mysql", "-h", writer, "-u", "boss", "-psecret-word", "-N", "-e"]
    asked = subprocess.run([*login, "SELECT @@max_connections"], capture_output=True, text=True, check=True)
    assert asked.stdout.strip() == "160"
    terraform.run("destroy", "-auto-approve")


def test_a_multi_master_cluster(tmp_path: Path) -> None:
    terraform = Terraform(tmp_path, CONFIGURATION.replace("ENGINE_MODE", "multimaster"))
    terraform.apply()
    terraform.run("destroy", "-auto-approve")


def test_the_calls_of_the_aurora_module(tmp_path: Path) -> None:
    terraform = Terraform(tmp_path, PRODUCTION)
    terraform.apply()
    terraform.apply("instances=3", 'logs=["error"]', "network=10.2.0.0/24", "stage=changed")
    orders = cluster("orders")
    assert len(orders["DBClusterMembers"]) == 3
    secret = boto3.client("secretsmanager", **HERE).get_secret_value(SecretId=orders["MasterUserSecret"]["SecretArn"])
    login = {"user": "root", "password": json.loads(secret["SecretString"])["password"], "ssl": {"verify_mode": False}}
    with pymysql.connect(host=orders["Endpoint"], port=3306, **login) as connection, connection.cursor() as cursor:
        cursor.execute("SELECT @@innodb_lock_wait_timeout, @@connect_timeout, @@max_connections, @@log_bin, @@version")
        assert cursor.fetchone() == (70, 40, 1365, 1, "8.4.7")
    terraform.run("destroy", "-auto-approve")
    assert RDS.describe_db_clusters()["DBClusters"] == []
    assert boto3.client("ec2", **HERE).describe_security_groups()["SecurityGroups"] == []
