# The resources that can be imported. `changed` gives every attribute a second value.

variable "changed" {
  type    = bool
  default = false
}

variable "too_many_tags" {
  type    = bool
  default = false
}

variable "valid_to" {
  type    = string
  default = null
}

provider "aws" {
  default_tags {
    tags = { stage = var.changed ? "production" : "test" }
  }
}

data "aws_caller_identity" "current" {}

locals {
  account = "arn:aws:iam::${data.aws_caller_identity.current.account_id}"
  region  = var.changed ? "eu-west-1" : "us-east-1"
  # With the default tag and these three, a key has 50.
  odd_tags = {
    "Cost center: R&D"   = var.changed ? "" : "Zürich / 東京"
    format("%0128d", 1)  = format("%0256d", var.changed ? 2 : 1)
    "kubernetes.io/name" = "orders"
  }
  tags = merge(local.odd_tags, { for n in range(46) : "t${var.changed ? n + 20 : n}" => n })
  policy = jsonencode({
    Version = "2012-10-17"
    Id      = var.changed ? "second" : "first"
    Statement = [
      { Sid = "Owner", Effect = "Allow", Principal = { AWS = "${local.account}:root" }, Action = "kms:*", Resource = "*" },
      {
        Effect    = "Allow"
        Principal = { AWS = "${local.account}:role/${var.changed ? "shop" : "billing"}" }
        Action    = ["kms:DescribeKey", var.changed ? "kms:Decrypt" : "kms:GenerateDataKey*"]
        Resource  = "*"
      },
    ]
  })
}

# These change in place.

resource "aws_kms_key" "orders" {
  description                        = var.changed ? format("Orders\nand invoices %0300d", 0) : "Orders"
  enable_key_rotation                = true
  rotation_period_in_days            = var.changed ? 2560 : 90
  deletion_window_in_days            = var.changed ? 7 : 30
  policy                             = local.policy
  bypass_policy_lockout_safety_check = var.changed
  tags                               = merge(local.tags, var.too_many_tags ? { one = "more" } : {})

  timeouts { create = var.changed ? "3m" : "2m" }
}

resource "aws_kms_key" "archive" {
  is_enabled          = !var.changed
  enable_key_rotation = !var.changed
}

resource "aws_kms_key_policy" "archive" {
  key_id = aws_kms_key.archive.id
  policy = local.policy
}

resource "aws_kms_alias" "moved" {
  name          = "alias/shop/current"
  target_key_id = var.changed ? aws_kms_key.orders.id : aws_kms_key.archive.id
}

resource "aws_kms_alias" "many" {
  count         = 6
  name          = "alias/o${count.index}"
  target_key_id = aws_kms_key.orders.arn
}

resource "aws_kms_external_key" "expiring" {
  description                        = var.changed ? "Expires in May" : "Expires in April"
  key_material_base64                = var.valid_to == null ? null : base64sha256("no secret either")
  valid_to                           = var.valid_to
  enabled                            = var.valid_to != null
  deletion_window_in_days            = var.changed ? 7 : 30
  policy                             = local.policy
  bypass_policy_lockout_safety_check = var.changed
  tags                               = { month = var.changed ? "May" : "April" }
}

# These are replaced.

resource "aws_kms_key" "pair" {
  region                   = local.region
  customer_master_key_spec = var.changed ? "ECC_NIST_P384" : "ECC_NIST_P256"
  key_usage                = var.changed ? "SIGN_VERIFY" : "KEY_AGREEMENT"
  multi_region             = var.changed
}

resource "aws_kms_key_policy" "pair" {
  region                             = local.region
  key_id                             = aws_kms_key.pair.id
  policy                             = local.policy
  bypass_policy_lockout_safety_check = var.changed
}

resource "aws_kms_alias" "pair" {
  region        = local.region
  name_prefix   = var.changed ? "alias/signing-" : "alias/agreement-"
  target_key_id = aws_kms_key.pair.id
}

resource "aws_kms_external_key" "own" {
  region              = local.region
  key_spec            = var.changed ? "SYMMETRIC_DEFAULT" : "HMAC_256"
  key_usage           = var.changed ? "ENCRYPT_DECRYPT" : "GENERATE_VERIFY_MAC"
  key_material_base64 = var.changed ? base64sha256("not a secret") : null
  enabled             = var.changed
  multi_region        = var.changed
}

resource "aws_kms_grant" "first" {
  key_id            = aws_kms_key.orders.id
  grantee_principal = "${local.account}:role/shop"
  operations        = ["DescribeKey"]
}

resource "aws_kms_grant" "second" {
  region                = local.region
  name                  = var.changed ? "reads" : "writes"
  key_id                = var.changed ? aws_kms_external_key.own.id : aws_kms_key.orders.arn
  grantee_principal     = "${local.account}:role/${var.changed ? "shop" : "billing"}"
  retiring_principal    = "${local.account}:user/${var.changed ? "admin" : "shop"}"
  operations            = var.changed ? ["Decrypt"] : ["Encrypt", "GenerateDataKey"]
  retire_on_delete      = var.changed
  grant_creation_tokens = var.changed ? compact([aws_kms_grant.first.grant_token]) : null

  constraints {
    encryption_context_equals = var.changed ? { tenant = "acme", table = "orders" } : null
    encryption_context_subset = var.changed ? null : { tenant = "acme" }
  }
}
