# shellcheck shell=bash
# shellcheck source=ceremonies-common.sh
. "$(dirname "${BASH_SOURCE[0]}")/ceremonies-common.sh"
