# shellcheck shell=bash
# Shared by the CI scripts: named steps, and installation of the programs that they need.

# Holds installed tools, and the builds that would invalidate the ordinary one.
export NACP_CACHE=${NACP_CACHE:-$PWD/target}
tools=$NACP_CACHE/tools
# Debian installs nats-server in /usr/sbin.
export PATH=$PATH:$tools/bin:/usr/sbin

# Most steps share this build. Any other selection of packages changes the features of dependencies, and rebuilds them.
# A plain `cargo test` leaves these features out, because with them it would build the CLI a second time.
compiler=(--config "build.rustc-workspace-wrapper='$PWD/.ci/compiler'")
workspace=(--workspace --config "$PWD/.ci/optimize.toml" "${compiler[@]}")
workspace+=(--features 'nacp/http,nacp/typescript,nacp-fuzz/http,nacp-test-support/axum,nacp-test-support/schemas')

run() {
    echo "+ $*" >&2
    "$@"
}

# stalled COMMAND... runs it, and if NACP_STALL_SEED is set, stops it for up to a second at a time, as on a busy laptop.
stalled() {
    if [[ ${NACP_STALL_SEED:-} ]]; then
        need_debian python3
        set -- .ci/stall.py --seed "$NACP_STALL_SEED" -- "$@"
    fi
    run "$@"
}

has() {
    command -v "$1" >/dev/null
}

# Reports a failed check and continues. The script must end with `exit $status`.
fail() {
    echo "$*" >&2
    # shellcheck disable=SC2034
    status=1
}

# check_record FILE NAME COUNT fails if the count is over 15 % above the file's record. With `write_records`, it replaces the record.
check_record() {
    local records recorded
    if [[ ${write_records:-} ]]; then
        records=$(awk -v name="$2" -v now="$3" '$1 == name { $2 = now; found = 1 } 1; END { if (!found) print name, now }' "$1")
        echo "$records" >"$1"
    fi
    recorded=$(awk -v name="$2" '$1 == name { print $2 }' "$1")
    printf '%-48s %8d, recorded %8d\n' "$2" "$3" "${recorded:=0}"
    (($3 > 0)) || fail "$2: nothing was measured"
    ((100 * $3 <= 115 * recorded)) || fail "$2 has grown by over 15 %: fix that, or use --write and give the reason in the commit"
}

# test_matching "FILTER..." COMMAND... appends the filters to a command for Cargo's tests, and fails if one of them runs no test.
test_matching() {
    local filter filters output
    read -ra filters <<<"$1"
    output=$(mktemp)
    run "${@:2}" "${filters[@]}" | tee "$output"
    for filter in "${filters[@]}"; do
        grep -aqP "test \S*\Q$filter\E\S* \.\.\. (?!ignored)" "$output" || {
            echo "no test matches $filter" >&2
            return 1
        }
    done
    rm "$output"
}

# Sets `more_tests` to the arguments that select the test targets with `test = false`. Even `--all-targets` leaves those out.
# They need a command of their own, because Cargo ignores them beside `--tests` or `--all-targets`.
find_more_tests() {
    local names
    need_debian jq
    names=$(cargo metadata --no-deps --format-version 1 | jq -r '.packages[].targets[] | select(.kind == ["test"] and (.test | not)).name')
    # shellcheck disable=SC2206 # A name has no spaces.
    more_tests=(${names:?no target has test = false})
    more_tests=("${more_tests[@]/#/--test=}")
}

# Builds the CLI and the examples, and sets `programs` to their folder.
build_programs() {
    run cargo build --quiet "${workspace[@]}" --bins --examples
    # shellcheck disable=SC2034
    programs=$(realpath "${CARGO_TARGET_DIR:-target}/debug")
}

# need_debian PROGRAM[=PACKAGE]...
need_debian() {
    # Steps run concurrently, and apt does not wait for all of its own locks.
    local each missing=() apt=(flock --close /var/lib/apt env DEBIAN_FRONTEND=noninteractive apt-get -qq)
    for each; do
        has "${each%=*}" || missing+=("${each#*=}")
    done
    ((${#missing[@]})) || return 0
    if ! has apt-get; then
        echo "install these packages and try again: ${missing[*]}" >&2
        return 1
    fi
    ((EUID == 0)) || apt=(sudo "${apt[@]}")
    run "${apt[@]}" update
    run "${apt[@]}" install -y --no-install-recommends "${missing[@]}"
}

# Debian's Node.js is too old, so this installs only the packages.
need_node() {
    if ! node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)'; then
        echo "install Node.js 26 or later, and try again" >&2
        return 1
    fi
    [[ js/node_modules/.package-lock.json -nt js/package-lock.json ]] || run npm ci --prefix js --no-audit --no-fund
}

# need_venv FOLDER PACKAGE...
need_venv() {
    if [[ ! -x $1/bin/pip ]]; then
        need_debian python3
        python3 -c 'import ensurepip' 2>/dev/null || need_debian python3-venv
        run python3 -m venv "$1"
    fi
    (($# == 1)) || run "$1/bin/pip" install -q --disable-pip-version-check "${@:2}"
}

# need_python VERSION FOLDER creates a virtual environment of that Python.
# Takes it from conda-forge if micromamba is installed, and from PATH otherwise.
need_python() {
    local python=python$1 prefix=$tools/python$1
    if has micromamba; then
        python=$prefix/bin/python
        [[ -x $python ]] || run micromamba create -qy -p "$prefix" -c conda-forge "python=$1"
    elif ! has "$python"; then
        echo "install $python or micromamba, and try again" >&2
        return 1
    fi
    run "$python" -m venv "$2"
}

# Builds a tool from crates.io. Optimizing it would take longer than all its runs.
need_crate() {
    has "$1" || run cargo install --locked --debug --root "$tools" \
        --config 'profile.dev.package."*".opt-level=0' --config profile.dev.debug=0 "$1"
}

# Takes a tool from conda-forge if micromamba is installed, and from crates.io otherwise.
need_prebuilt() {
    if ! has "$1" && has micromamba && run micromamba create -qy -p "$tools/$1" -c conda-forge "$1"; then
        mkdir -p "$tools/bin"
        ln -sf "$tools/$1/bin/$1" "$tools/bin/"
    fi
    need_crate "$1"
}

# run_steps "ALL STEPS" [STEP...] calls step_STEP for each step given, or for all of them. A failure skips no later step.
# If `budget` is set, in seconds, each step finds the end of its share of what is left in `deadline`.
# Bash ignores `set -e` inside a condition, so this must not be called in one.
run_steps() {
    local step started deadline steps result failed_steps=() TIMEFORMAT
    read -ra steps <<<"$1"
    shift
    for step; do
        if [[ " ${steps[*]} " != *" $step "* ]]; then
            printf 'usage: %s [STEP...]\nsteps: %s\n' "$0" "${steps[*]}" >&2
            exit 2
        fi
    done
    (($#)) || set -- "${steps[@]}"
    for step; do
        started=$SECONDS
        # shellcheck disable=SC2034
        deadline=$((started + (${budget:-0} - started) / $#))
        shift
        set +e
        TIMEFORMAT="step $step: %0U s of CPU time, and %0S s in the kernel"
        time (
            set -e
            "step_$step"
        )
        result=$?
        set -e
        if ((result == 0)); then result=ok; else result=FAILED failed_steps+=("$step"); fi
        echo "step $step: $result in $((SECONDS - started)) s"
    done
    ((${#failed_steps[@]} == 0)) || echo "failed steps: ${failed_steps[*]}" >&2
    ((${#failed_steps[@]} == 0))
}

# beside "STEP..." COMMAND... runs the steps while the command runs in the background, and then shows the command's output.
beside() (
    output=$(mktemp)
    # In a group of its own, the command can be stopped together with its children.
    set -m
    "${@:2}" >"$output" 2>&1 </dev/null &
    lane=$!
    set +m
    trap 'kill -- "-$lane" 2>/dev/null || true; rm "$output"' EXIT
    set +e
    (
        set -e
        run_steps "$1"
    )
    result=$?
    wait "$lane" || result=$?
    cat "$output"
    exit "$result"
)
