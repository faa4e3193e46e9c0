# The data sources, and the resources that are not imported: the provider imports from one namespace at a time.

variable "hmac" {
  type    = string
  default = null
}

locals {
  message = base64encode("release 1.0")
  context = base64encode(var.changed ? "globex" : "acme")
}

resource "vault_mount" "team" {
  namespace = var.changed ? "blue" : "green"
  path      = var.changed ? "crypto" : "keys"
  type      = "transit"
}

resource "vault_transit_secret_cache_config" "team" {
  namespace = vault_mount.team.namespace
  backend   = vault_mount.team.path
  size      = var.changed ? 500 : 10
}

resource "vault_transit_secret_backend_key" "derived" {
  for_each         = toset(["aes256-gcm96", "ed25519"])
  namespace        = vault_mount.team.namespace
  backend          = vault_mount.team.path
  name             = each.key
  type             = each.key
  derived          = true
  context          = local.context
  deletion_allowed = true
}

data "vault_transit_encrypt" "derived" {
  namespace   = vault_mount.team.namespace
  backend     = vault_mount.team.path
  key         = vault_transit_secret_backend_key.derived["aes256-gcm96"].name
  key_version = 1
  context     = local.context
  plaintext   = "Grüße"
}

data "vault_transit_decrypt" "derived" {
  namespace  = vault_mount.team.namespace
  backend    = vault_mount.team.path
  key        = data.vault_transit_encrypt.derived.key
  context    = local.context
  ciphertext = data.vault_transit_encrypt.derived.ciphertext

  lifecycle {
    postcondition {
      condition     = self.plaintext == "Grüße"
      error_message = "The plaintext differs."
    }
  }
}

data "vault_transit_sign" "derived" {
  namespace   = vault_mount.team.namespace
  path        = vault_mount.team.path
  name        = vault_transit_secret_backend_key.derived["ed25519"].name
  key_version = 1
  context     = local.context
  input       = local.message
}

data "vault_transit_verify" "derived" {
  for_each  = { right = local.message, wrong = base64encode("release 6.6") }
  namespace = vault_mount.team.namespace
  path      = vault_mount.team.path
  name      = data.vault_transit_sign.derived.name
  context   = local.context
  input     = each.value
  signature = data.vault_transit_sign.derived.signature

  lifecycle {
    postcondition {
      condition     = self.valid == (each.key == "right")
      error_message = "The result is wrong."
    }
  }
}

data "vault_transit_sign" "rsa" {
  path                 = vault_mount.transit.path
  name                 = vault_transit_secret_backend_key.rsa.name
  input                = base64sha512("release 1.0")
  prehashed            = true
  hash_algorithm       = "sha2-512"
  signature_algorithm  = "pss"
  salt_length          = "hash"
  marshaling_algorithm = "jws"
  reference            = "first"
}

data "vault_transit_verify" "rsa" {
  path                 = vault_mount.transit.path
  name                 = data.vault_transit_sign.rsa.name
  input                = data.vault_transit_sign.rsa.input
  prehashed            = true
  hash_algorithm       = "sha2-512"
  signature_algorithm  = "pss"
  salt_length          = "hash"
  marshaling_algorithm = "jws"
  reference            = "first"
  signature            = data.vault_transit_sign.rsa.signature

  lifecycle {
    postcondition {
      condition     = self.valid
      error_message = "The signature is not valid."
    }
  }
}

data "vault_transit_sign" "batch" {
  path        = vault_mount.shop.path
  name        = vault_transit_secret_backend_key.signing.name
  batch_input = [{ reference = "a", input = local.message }, { reference = "b", input = local.context }]
}

data "vault_transit_verify" "batch" {
  path        = vault_mount.shop.path
  name        = data.vault_transit_sign.batch.name
  batch_input = [for it in data.vault_transit_sign.batch.batch_results : { input = local.message, signature = it.signature }]

  lifecycle {
    postcondition {
      condition     = join(" ", self.batch_results[*].valid) == "true false"
      error_message = "The results are wrong."
    }
  }
}

data "vault_transit_verify" "hmac" {
  count = var.hmac == null ? 0 : 1
  path  = vault_mount.shop.path
  name  = vault_transit_secret_backend_key.orders.name
  input = local.message
  hmac  = var.hmac

  lifecycle {
    postcondition {
      condition     = self.valid
      error_message = "The HMAC is not valid."
    }
  }
}
