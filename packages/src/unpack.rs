//! What MySQL's clients are in the image. `borealis-pack` keeps them packed, with the libraries that only they need, and the
//! client's name is a link to this program: it unpacks the client in memory and becomes it. That needs neither rights nor a
//! place to write to.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::{FdFlags, fcntl_dupfd_cloexec, fcntl_setfd};

const FOLDER: &str = "/usr/lib/packed";

fn main() -> ExitCode {
    let called = std::env::args_os().next().unwrap_or_default();
    let name = Path::new(&called).file_name().unwrap_or_default();
    let Err(error) = become_program(name);
    eprintln!("{}: cannot be unpacked from {FOLDER}: {error}", name.display());
    ExitCode::FAILURE
}

/// Goes on as the packed program of this name, with the arguments of this one.
fn become_program(name: &OsStr) -> io::Result<Infallible> {
    let folder = Path::new(FOLDER);
    let pieces = File::open(folder.join("pieces"))?;
    let mut files: Vec<File> = Vec::new();
    let (mut packed, mut piece) = (Vec::new(), Vec::new());
    for line in fs::read_to_string(folder.join(name))?.lines() {
        let numbers: Vec<u32> = line.split(' ').map_while(|number| number.parse().ok()).collect();
        let [descriptor, from, bytes] = numbers[..] else {
            return Err(io::Error::other(format!("{line:?} is no piece")));
        };
        let descriptor = descriptor as RawFd;
        if !files.iter().any(|file| file.as_raw_fd() == descriptor) {
            files.push(in_memory(name, descriptor)?);
        }
        packed.resize(bytes as usize, 0);
        pieces.read_exact_at(&mut packed, from.into())?;
        let (bytes, packed) = lz4_flex::block::uncompressed_size(&packed).map_err(io::Error::other)?;
        piece.resize(piece.len().max(bytes), 0);
        let bytes = lz4_flex::block::decompress_into(packed, &mut piece).map_err(io::Error::other)?;
        files.last_mut().expect("there is one since the first line").write_all(&piece[..bytes])?;
    }
    let program = files.first().ok_or_else(|| io::Error::other("there are no pieces"))?;
    let path = format!("/proc/self/fd/{}", program.as_raw_fd());
    Err(Command::new(path).arg0(name).args(std::env::args_os().skip(1)).exec())
}

/// An empty file that has this descriptor, also in the program that this one becomes: its loader finds libraries by them.
#[allow(unsafe_code, reason = "a descriptor that came from the caller has no owner here")]
fn in_memory(name: &OsStr, descriptor: RawFd) -> io::Result<File> {
    // Some machines want to be told that it will be run, and older ones do not know of that.
    let memory = memfd_create(name, MemfdFlags::CLOEXEC | MemfdFlags::EXEC);
    let memory = memory.or_else(|_| memfd_create(name, MemfdFlags::CLOEXEC))?;
    let mut file = fcntl_dupfd_cloexec(&memory, descriptor)?;
    if file.as_raw_fd() != descriptor {
        // Another client has called this one, and left it its libraries.
        // SAFETY: it is open, and nothing in this program has it: files are made here only, each descriptor once.
        drop(unsafe { OwnedFd::from_raw_fd(descriptor) });
        file = fcntl_dupfd_cloexec(&memory, descriptor)?;
    }
    fcntl_setfd(&file, FdFlags::empty())?;
    Ok(file.into())
}
