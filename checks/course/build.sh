#!/usr/bin/env bash
# Builds the course as one HTML file, with the simulator and the model checker inside as WebAssembly.
# Usage: checks/course/build.sh [FILE]   (default: target/raftlab.html)
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
target=${CARGO_TARGET_DIR:-$root/target}
page=${1:-$target/raftlab.html}
wasm=wasm32-unknown-unknown

[ -d "$(rustc --print target-libdir --target $wasm)" ] || rustup target add $wasm ||
    { echo "error: Rust's target $wasm is missing: install it, and run this again" >&2; exit 1; }

# A search that outgrows 1 GiB ends with a sentence, before the browser closes the tab.
flags=('--cfg=getrandom_backend="custom"' -Clink-arg=--max-memory=$((1 << 30)))
# Messages of panics name source files. They must not name this machine's directories.
cargo fetch --locked --manifest-path "$root/Cargo.toml"
for crates in "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*; do flags+=("--remap-path-prefix=$crates=crates"); done
CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}") \
    cargo rustc --manifest-path "$root/checks/course/Cargo.toml" --target $wasm --profile web --crate-type cdylib

# The page's bytes depend on the compiler, so the release workflow detects a stale page by a checksum of its source files.
# Cargo's dependency file lists those files, including the scripts and lessons.
read -a listed < <(cut -d: -f2- "$target/$wasm/web/raftlab_course.d")
sources=$(find "$root/Cargo.lock" "${listed[@]}" -maxdepth 0 -type f -exec cksum {} + | cut -d" " -f1 | LC_ALL=C sort | cksum)

{
    printf '<details><summary>Licences</summary><pre style="white-space: pre-wrap; overflow-wrap: anywhere">'
    "$root/.ci/notices" $wasm checks/course | sed 's/&/\&amp;/g; s/</\&lt;/g'
    printf '</pre></details></footer>\n'
} >"$target/licences.html"

{
    cargo run --quiet --manifest-path "$root/Cargo.toml" --bin raftlab -- page | sed -e '/<\/footer>$/{' -e 's///' -e "r $target/licences.html" -e '}'
    printf '<script type="application/gzip" id="engine">'
    gzip -9n <"$target/$wasm/web/raftlab_course.wasm" | base64 | tr -d '\n'
    printf '</script>\n<!-- checksum of the sources: %s -->\n' "$sources"
} >"$target/raftlab.partial"
bytes=$(wc -c <"$target/raftlab.partial")
((bytes <= 5000000)) || { echo "error: the page has $bytes bytes, more than 5 MB" >&2; exit 1; }
mv "$target/raftlab.partial" "$page"
echo "page    $page ($((bytes / 1000)) KB)"
