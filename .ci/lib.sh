# shellcheck shell=bash
# Shared by the CI scripts: named steps, and installation of the programs that they need.

# Holds installed tools, and the builds that would invalidate the ordinary one.
export NACP_CACHE=${NACP_CACHE:-$PWD/target}
tools=$NACP_CACHE/tools
# Debian installs nats-server in /usr/sbin.
export PATH=$PATH:$tools/bin:/usr/sbin

run() {
    echo "+ $*" >&2
    "$@"
}

has() {
    command -v "$1" >/dev/null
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

# run_steps "ALL STEPS" [STEP...] calls step_STEP for each step given, or for all of them.
run_steps() {
    local step started steps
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
        "step_$step"
        echo "step $step: ok in $((SECONDS - started)) s"
    done
}
