# The data sources, and the resources that are not imported.

resource "aws_kms_key" "too_many_tags" {
  count = var.too_many_tags ? 1 : 0
  tags  = merge(local.tags, { one = "more" })
}

resource "aws_kms_ciphertext" "password" {
  region    = local.region
  key_id    = var.changed ? aws_kms_external_key.own.arn : aws_kms_key.orders.key_id
  plaintext = var.changed ? "second" : "first"
  context   = { use = var.changed ? "mail" : "database" }
}

resource "aws_kms_ciphertext" "write_only" {
  key_id               = aws_kms_key.orders.key_id
  plaintext_wo         = var.changed ? "fourth" : "third"
  plaintext_wo_version = var.changed ? "2" : "1"
}

data "aws_kms_ciphertext" "greeting" {
  region    = "us-east-1"
  key_id    = aws_kms_alias.many[0].name
  plaintext = "Grüße"
  context   = { use = "greeting" }
}

data "aws_kms_secrets" "here" {
  secret {
    name                 = "greeting"
    payload              = data.aws_kms_ciphertext.greeting.ciphertext_blob
    context              = { use = "greeting" }
    key_id               = aws_kms_key.orders.arn
    encryption_algorithm = "SYMMETRIC_DEFAULT"
    grant_tokens         = [aws_kms_grant.first.grant_token]
  }
  secret {
    name    = "write_only"
    payload = aws_kms_ciphertext.write_only.ciphertext_blob
  }

  lifecycle {
    postcondition {
      condition     = self.plaintext == tomap({ greeting = "Grüße", write_only = var.changed ? "fourth" : "third" })
      error_message = "The plaintexts differ."
    }
  }
}

data "aws_kms_secrets" "in_region" {
  region = local.region
  secret {
    name    = "password"
    payload = aws_kms_ciphertext.password.ciphertext_blob
    context = aws_kms_ciphertext.password.context
  }

  lifecycle {
    postcondition {
      condition     = self.plaintext.password == aws_kms_ciphertext.password.plaintext
      error_message = "The plaintext differs."
    }
  }
}

data "aws_kms_alias" "moved" {
  region = "us-east-1"
  name   = aws_kms_alias.moved.name

  lifecycle {
    postcondition {
      condition     = self.target_key_arn == (var.changed ? aws_kms_key.orders.arn : aws_kms_key.archive.arn)
      error_message = "The alias has another target."
    }
  }
}

locals {
  names_of_pair = {
    id        = aws_kms_key.pair.id
    arn       = aws_kms_key.pair.arn
    alias     = aws_kms_alias.pair.name
    alias_arn = aws_kms_alias.pair.arn
  }
}

data "aws_kms_key" "pair" {
  for_each     = local.names_of_pair
  region       = local.region
  key_id       = each.value
  grant_tokens = [aws_kms_grant.first.grant_token]

  lifecycle {
    postcondition {
      condition     = self.arn == aws_kms_key.pair.arn && self.key_usage == aws_kms_key.pair.key_usage
      error_message = "This is another key."
    }
  }
}

data "aws_kms_public_key" "pair" {
  for_each     = local.names_of_pair
  region       = local.region
  key_id       = each.value
  grant_tokens = [aws_kms_grant.first.grant_token]

  lifecycle {
    postcondition {
      # The lengths of a P-384 and a P-256 key, in Base64.
      condition     = self.arn == aws_kms_key.pair.arn && length(self.public_key) == (var.changed ? 160 : 124)
      error_message = "This is another key."
    }
  }
}
