# shellcheck shell=bash
# Records which sections of `.ci/run` passed on which commit, so that a run can be resumed.

# A line for each start and end of a section: its name, scale, commit, the commit of the program under test, result and seconds.
readonly RESULTS=target/ci-results.txt

# Prints the checkout's commit, with a `+` if it has uncommitted changes.
checkout_commit() {
    echo "$(git rev-parse --short=12 HEAD)$([ -z "$(git status --porcelain)" ] || echo +)"
}

# Prints the commit of the program under test, or `-`. It is older than the checkout's if a section runs without a build.
program_commit() {
    local commit name
    commit=$("$BIN" -V 2>/dev/null | grep -oE '[0-9a-f]{12}' || echo -)

    # The program's version does not show that it was built from uncommitted changes.
    for name in "${BUILDS[@]}"; do
        [[ $(latest_result "$name") != "$commit+ "* ]] || commit+=+
    done
    echo "$commit"
}

record_result() {
    echo "$1 $CONCLAVE_TEST_SCALE ${*:2}" >>"$RESULTS"
}

# Prints the two commits, the result and the seconds of the section's latest run at this scale, if there is one.
latest_result() {
    awk -v name="$1" -v scale="$CONCLAVE_TEST_SCALE" \
        '$1 == name && $2 == scale { latest = $3 " " $4 " " $5 " " $6 } END { print latest }' "$RESULTS"
}

# Whether commit $1 is $2, the checked-out commit, or one between them. One with a `+` is none of these.
is_since() {
    git merge-base --is-ancestor "$2" "$1" 2>/dev/null && git merge-base --is-ancestor "$1" HEAD
}

# Whether the latest run of section $1 passed, on commit $2 or a later one.
has_passed_since() {
    local commit program result
    read -r commit program result _ < <(latest_result "$1")

    [ "$result" = passed ] && is_since "$commit" "$2" && { [ "$program" = - ] || is_since "$program" "$2"; }
}

# Prints the latest results of the sections after $1. Fails unless all have passed since commit $1.
print_results() {
    local name commit program result seconds status=0 row='%-32s %-14s %-13s %7s  %s\n'
    echo "Results with CONCLAVE_TEST_SCALE=$CONCLAVE_TEST_SCALE. Those before ${1:0:12} or with uncommitted changes (+) are outdated."
    # shellcheck disable=SC2059
    printf "$row" section commit program 'wall s' result

    for name in "${@:2}"; do
        read -r commit program result seconds < <(latest_result "$name")
        if ! has_passed_since "$name" "$1"; then
            status=1
            result=${result/passed/passed, but outdated}
        fi
        # shellcheck disable=SC2059
        printf "$row" "$name" "$commit" "$program" "$seconds" "${result:-not run}"
    done
    return "$status"
}

mkdir -p "${RESULTS%/*}"
touch "$RESULTS"
