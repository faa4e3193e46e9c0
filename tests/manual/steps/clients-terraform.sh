# shellcheck shell=bash
# Hidden steps of docs/clients/terraform.md.

# Makes OpenTofu take both providers from the folder of .ci/install, which has them under the name of Terraform's registry.
use-installed-providers() {
    mkdir /tmp/mirror
    cp -rs "$PROGRAMS/programs/plugins/registry.terraform.io" /tmp/mirror/registry.opentofu.org
    printf 'provider_installation {\n  filesystem_mirror { path = "/tmp/mirror" }\n}\n' >/tmp/tofurc
    export TF_CLI_CONFIG_FILE=/tmp/tofurc
}
