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
