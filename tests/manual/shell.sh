#!/usr/bin/env bash
# The shell of a page. Reads commands from the descriptor $1 and writes their exit codes to the descriptor $2.
# A request is four fields that each end with a zero byte: command, strict mode, input file, output file.
_requests=$1 _statuses=$2 _status=0 _strict=0
set --
# shellcheck source=steps.sh
. "${BASH_SOURCE[0]%/*}/steps.sh"

_return() { return "$1"; }

_run() {
    if [ "$_strict" = 1 ]; then
        set -o errtrace -o pipefail
        # 141 is SIGPIPE, as in `command | head`.
        trap '_status=$?; [ $_status = 141 ] || [ -z "${FUNCNAME[0]}" ] || return $_status' ERR
    fi
    # Lets `echo $?` see the previous command.
    _return "$_status" && :
    eval "$_command"
}

while IFS= read -r -d '' -u "$_requests" _command; do
    for _field in _strict _input _output; do
        IFS= read -r -d '' -u "$_requests" "${_field?}"
    done
    _run <"${_input:?}" >"${_output:?}" 2>&1
    _status=$?
    trap - ERR
    set +o errtrace +o pipefail
    [ "$_strict$_status" != 1141 ] || _status=0
    echo "$_status" >&"$_statuses"
done
