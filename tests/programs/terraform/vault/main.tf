# The resources that are imported. `changed` gives every attribute a second value.

variable "changed" {
  type    = bool
  default = false
}

provider "vault" {}

# These change in place.

resource "vault_mount" "transit" {
  path = "transit"
  type = "transit"
}

resource "vault_mount" "shop" {
  path                         = "shop"
  type                         = "transit"
  description                  = var.changed ? "Schlüssel für Bestellungen" : "Keys of the shop"
  default_lease_ttl_seconds    = var.changed ? 600 : 3600
  max_lease_ttl_seconds        = var.changed ? 7200 : 86400
  audit_non_hmac_request_keys  = var.changed ? ["name", "context"] : ["name"]
  audit_non_hmac_response_keys = var.changed ? ["key_version"] : ["type"]
  listing_visibility           = var.changed ? "unauth" : "hidden"
  passthrough_request_headers  = var.changed ? null : ["X-Trace"]
  allowed_response_headers     = var.changed ? ["X-Trace", "X-Span"] : null
  allowed_managed_keys         = var.changed ? ["hsm"] : null
  delegated_auth_accessors     = var.changed ? ["auth_userpass_1"] : null
  options                      = { team = var.changed ? "billing" : "shop" }
}

resource "vault_mount" "moved" {
  path = var.changed ? "teams/billing" : "billing"
  type = "transit"
}

resource "vault_transit_secret_backend_key" "orders" {
  backend                = vault_mount.shop.path
  name                   = "orders"
  deletion_allowed       = var.changed
  exportable             = var.changed
  allow_plaintext_backup = var.changed
  auto_rotate_period     = var.changed ? 3600 : 2592000
  min_decryption_version = var.changed ? 2 : 1
  min_encryption_version = var.changed ? 2 : 0
}

resource "vault_transit_secret_backend_key" "rsa" {
  backend          = vault_mount.transit.path
  name             = "releases"
  type             = "rsa-2048"
  deletion_allowed = true
}

# These are replaced.

resource "vault_mount" "replaced" {
  path                    = "archive"
  type                    = "transit"
  local                   = var.changed
  seal_wrap               = var.changed
  external_entropy_access = var.changed
  force_no_cache          = var.changed
}

resource "vault_transit_secret_backend_key" "cards" {
  backend               = vault_mount.moved.path
  name                  = var.changed ? "cards.eu" : "cards"
  type                  = var.changed ? "chacha20-poly1305" : "aes128-gcm96"
  derived               = var.changed
  convergent_encryption = var.changed
  deletion_allowed      = true
}

resource "vault_transit_secret_backend_key" "hmac" {
  backend          = vault_mount.shop.path
  name             = var.changed ? "long-mac" : "short-mac"
  type             = "hmac"
  key_size         = var.changed ? 100 : 32
  deletion_allowed = true
}

resource "vault_transit_secret_backend_key" "signing" {
  backend          = vault_mount.shop.path
  name             = "signing"
  type             = var.changed ? "ml-dsa" : "ecdsa-p256"
  parameter_set    = var.changed ? "65" : null
  deletion_allowed = true
}
