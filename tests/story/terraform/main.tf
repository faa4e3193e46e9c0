# Each chapter of the story adds a key, and a secret that every later run decrypts.

variable "chapters" {
  type = set(string)
}

variable "exportable" {
  type = set(string)
}

provider "vault" {}

resource "vault_transit_secret_backend_key" "chapter" {
  for_each           = var.chapters
  backend            = "platform"
  name               = each.key
  auto_rotate_period = 2592000
  exportable         = contains(var.exportable, each.key)
}

data "vault_transit_encrypt" "secret" {
  for_each  = vault_transit_secret_backend_key.chapter
  backend   = each.value.backend
  key       = each.value.name
  plaintext = "secret of ${each.key}"

  depends_on = [vault_transit_secret_backend_key.chapter]
}

resource "terraform_data" "first_ciphertext" {
  for_each = var.chapters
  input    = data.vault_transit_encrypt.secret[each.key].ciphertext

  lifecycle {
    ignore_changes = [input]
  }
}

data "vault_transit_decrypt" "secret" {
  for_each   = vault_transit_secret_backend_key.chapter
  backend    = each.value.backend
  key        = each.value.name
  ciphertext = terraform_data.first_ciphertext[each.key].output
}
