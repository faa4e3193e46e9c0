# The kinds of statement that AWS's console and common modules put into a key policy.
provider "aws" {}

data "aws_caller_identity" "current" {}

locals {
  verbs = ["Create", "Delete", "Describe", "Disable", "Enable", "Get", "List", "Put", "Revoke", "Update"]
  named = ["CancelKeyDeletion", "ImportKeyMaterial", "ReplicateKey", "RotateKeyOnDemand", "ScheduleKeyDeletion", "TagResource", "UntagResource"]
  rules = [
    { who = "root", may = ["*"], when = [] },
    { who = "role/shop", may = ["*"], when = [] },
    { who = "role/shop", may = concat(formatlist("%s*", local.verbs), local.named), when = [] },
    { who = "role/billing", may = ["CreateGrant", "ListGrants", "RevokeGrant"], when = ["kms:GrantIsForAWSResource"] },
  ]
}

resource "aws_kms_key" "orders" {
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [for rule in local.rules : merge({
      Effect    = "Allow"
      Principal = { AWS = "arn:aws:iam::${data.aws_caller_identity.current.account_id}:${rule.who}" }
      Action    = formatlist("kms:%s", rule.may)
      Resource  = "*"
    }, { for name in rule.when : "Condition" => { Bool = { (name) = "true" } } })]
  })
}
