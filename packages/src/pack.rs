//! Packs MySQL's clients for the image, and the libraries that nothing else needs there: `borealis-unpack` becomes one of them
//! later. It is called as `borealis-pack FOLDER CLIENT[,LIBRARY…] …`, with files of the image.
//!
//! Four fifths of each client are the same tables of collations. Files are cut where their bytes say so, hence into equal
//! pieces wherever those stand, and each piece is kept once, in `FOLDER/pieces`. `FOLDER/CLIENT` has a line for each that the
//! client consists of: the descriptor that its file will have, its place and its length. LZ4 takes less of a processor than
//! reading the libraries from their files would save.
//!
//! A library is replaced by a link to its descriptor, where the loader finds what has been unpacked.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::ExitCode;
use std::{env, fs, io};

/// The files have this descriptor and the next ones. Whoever calls a client has none so high, unless it is a client itself.
const FIRST_DESCRIPTOR: usize = 200;
/// Smaller ones are packed worse, as LZ4 looks back 64 KiB.
const SMALLEST_PIECE_BYTES: usize = 8 << 10;
/// One place of so many is where a piece may end: larger ones are equal less often.
const PLACES: u64 = 32 << 10;

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let Some((folder, clients)) = arguments.split_first() else {
        eprintln!("usage: borealis-pack FOLDER CLIENT[,LIBRARY...] ...");
        return ExitCode::from(2);
    };
    match pack(Path::new(folder), clients) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("borealis-pack: {error}");
            ExitCode::FAILURE
        }
    }
}

fn pack(folder: &Path, clients: &[String]) -> io::Result<()> {
    let (mut pieces, mut known) = (Vec::new(), HashMap::new());
    let mut descriptors = HashMap::new();
    for client in clients {
        let mut list = String::new();
        for file in client.split(',').map(Path::new) {
            let next = FIRST_DESCRIPTOR + descriptors.len();
            let descriptor = *descriptors.entry(file).or_insert(next);
            for piece in cut(&fs::read(file)?) {
                let (from, bytes) = *known.entry(piece.to_vec()).or_insert_with(|| {
                    let from = pieces.len();
                    pieces.extend(lz4_flex::block::compress_prepend_size(piece));
                    (from, pieces.len() - from)
                });
                writeln!(list, "{descriptor} {from} {bytes}").expect("a text takes every line");
            }
        }
        let (client, _) = client.split_once(',').unwrap_or((client, ""));
        fs::write(folder.join(Path::new(client).file_name().unwrap_or_default()), list)?;
    }
    fs::write(folder.join("pieces"), pieces)?;
    for (file, descriptor) in descriptors {
        fs::remove_file(file)?;
        symlink(format!("/proc/self/fd/{descriptor}"), file)?;
    }
    Ok(())
}

/// The pieces of a file. The 64 bytes before a place decide whether one ends there.
fn cut(file: &[u8]) -> Vec<&[u8]> {
    let (mut pieces, mut begin, mut seen) = (Vec::new(), 0, 0_u64);
    for (at, byte) in file.iter().enumerate() {
        seen = (seen << 1).wrapping_add(any_number(*byte));
        if seen < u64::MAX / PLACES && at + 1 - begin >= SMALLEST_PIECE_BYTES {
            pieces.push(&file[begin..=at]);
            begin = at + 1;
        }
    }
    pieces.push(&file[begin..]);
    pieces
}

/// One for each byte, with nothing in common.
fn any_number(byte: u8) -> u64 {
    let mixed = (u64::from(byte) + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    (mixed ^ (mixed >> 29)).wrapping_mul(0xBF58_476D_1CE4_E5B9)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn what_two_files_have_in_common_has_the_same_pieces_at_any_place() {
        let table: Vec<u8> =
            (0..1_u32 << 20).map(|number| (number.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
        let other = [&[7; 12_345][..], &table, &[8; 99]].concat();
        let (ones, others) = (cut(&table), cut(&other));
        assert_eq!((ones.concat(), others.concat()), (table.clone(), other.clone()));
        let ones: HashSet<&[u8]> = ones.into_iter().collect();
        let new: usize = others.iter().filter(|piece| !ones.contains(*piece)).map(|piece| piece.len()).sum();
        assert!(new < other.len() / 4, "{new} bytes are kept twice");
    }

    #[test]
    fn an_empty_file_is_one_piece() {
        assert_eq!(cut(&[]), [&[0_u8; 0]]);
    }
}
