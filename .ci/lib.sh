# shellcheck shell=bash
# Functions that the scripts of this folder share.

fail() {
    echo "error: $*" >&2
    exit 1
}

# By the names that the packages have in Debian. Waits if another script is installing.
install_package() {
    local as_root=() apt=(apt-get -qq -o DPkg::Lock::Timeout=600)
    [[ $EUID -eq 0 ]] || as_root=(sudo -n)
    { command -v apt-get && "${as_root[@]}" "${apt[@]}" update &&
        "${as_root[@]}" "${apt[@]}" install -y --no-install-recommends "$@"; } >/dev/null ||
        fail "$* is not found, nor could it be installed; install it and run this again"
}

# Debian starts and enables the service of a package that it installs, which would then listen on all addresses.
install_without_service() {
    local as_root=()
    [[ $EUID -eq 0 ]] || as_root=(sudo -n)
    if [[ -d /run/systemd/system ]]; then
        "${as_root[@]}" systemctl --quiet mask "$1"
        install_package "$1"
        "${as_root[@]}" systemctl --quiet unmask "$1"
        "${as_root[@]}" systemctl --quiet disable --now "$1"
    else
        install_package "$1"
        # Containers usually forbid both starting and stopping.
        "${as_root[@]}" invoke-rc.d --quiet "$1" stop >/dev/null 2>&1 || true
    fi
}

find_browser() {
    local name
    for name in chromium google-chrome google-chrome-stable chrome; do
        command -v "$name" && return
    done
    return 1
}

# conda_program PACKAGE VERSION
#
# Prints the path of a package's program of the same name, which it installs from conda-forge below `target`.
conda_program() {
    local root=${CARGO_TARGET_DIR:-$PWD/target}/tools/$1-$2
    [[ -x $root/bin/$1 ]] ||
        micromamba create --quiet --yes --prefix "$root" --override-channels --channel conda-forge "$1==$2" >/dev/null ||
        fail "micromamba is not found, or cannot install $1 $2"
    echo "$root/bin/$1"
}

# Prints the options with which rustc finds the crates in this file of cargo's JSON messages. Each has its own folder.
dependency_options() {
    grep -oE '/[^"]*\.(rmeta|so|dylib)"' "$1" | sed 's|/[^/]*$||; s|^|-Ldependency=|' | sort -u
}
