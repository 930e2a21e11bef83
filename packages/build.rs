//! Linker options that shrink the image's binaries. The relocation table takes 1.7 MB, but almost nothing in
//! the packed format that glibc supports since 2.36. Folding identical functions saves another 1.9 MB. glibc
//! rejects the packed relocations that mold writes, so these binaries use LLVM's linker, which ships with
//! Rust.

use std::env;
use std::process::Command;

/// The first glibc version that supports packed relocations.
const MIN_GLIBC_FOR_RELR: (u32, u32) = (2, 36);

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is_native_build = env::var("HOST") == env::var("TARGET");
    let has_bundled_lld = env::var("TARGET").is_ok_and(|target| target == "x86_64-unknown-linux-gnu");
    if is_native_build
        && has_bundled_lld
        && host_glibc_version().is_some_and(|version| version >= MIN_GLIBC_FOR_RELR)
    {
        println!("cargo::rustc-link-arg-bins=-fuse-ld=lld");
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs,--icf=all");
    }
}

/// Returns the glibc version of the build host, whose libraries are copied into the image.
fn host_glibc_version() -> Option<(u32, u32)> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?;
    let output = String::from_utf8(output.stdout).ok()?;
    let (major, minor) = output.trim().strip_prefix("glibc ")?.split_once('.')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}
