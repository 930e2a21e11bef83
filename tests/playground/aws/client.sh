# shellcheck shell=bash
# Python with AWS's SDK, sourced by those who test the API of Amazon RDS.
# node/control/aws/src/model.txt is generated from this botocore, so upgrade the two together.

client_python() { # TARGET: prints the folder of its programs, which is made there once
  compgen -G "$1/aws/lib/*/site-packages/botocore-1.43.127.dist-info" >/dev/null && [ -e "$1/aws/bin/pytest" ] || {
    python3 -m venv "$1/aws"
    "$1/aws/bin/pip" install --quiet --disable-pip-version-check boto3==1.43.11 botocore==1.43.127 \
      pymysql==1.2.4 cryptography pytest
  } >&2
  echo "$1/aws/bin"
}
