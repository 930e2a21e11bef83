//! Random identifiers and passwords.

/// Returns a random UUID.
pub(crate) fn uuid() -> String {
    let [one, two] = [(); 2].map(|()| getrandom::u64().unwrap_or(0));
    let (a, b, c) = (one >> 32, one >> 16 & 0xffff, one & 0xffff);
    format!("{a:08x}-{b:04x}-{c:04x}-{:04x}-{:012x}", two >> 48, two & 0xffff_ffff_ffff)
}

/// Returns a cryptographically random string of letters and digits.
pub(crate) fn alphanumeric(length: usize) -> String {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789xy";
    let mut bytes = vec![0; length];
    getrandom::fill(&mut bytes).expect("the operating system provides random bytes");
    bytes.iter().map(|byte| char::from(ALPHABET[usize::from(byte % 64)])).collect()
}
