//! What TLS needs on both sides: algorithms, certificates and private keys.

use std::{path::Path, sync::Arc};

use anyhow::Context as _;
use heartprobe_os::text;
use tokio_rustls::rustls::{
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};

/// The largest PEM file. A bundle of all public authorities has about 200 KiB.
const MAX_BYTES: u64 = 16 << 20;

/// Returns the algorithms that connections use.
#[expect(
    deprecated,
    reason = "it has no post-quantum algorithms; the alternative, aws-lc, is a large library in C"
)]
pub fn cryptography() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Reads all certificates of a file in PEM format.
///
/// # Errors
/// If it cannot be read, or has none.
pub fn read_certificates(file: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let read = || -> anyhow::Result<_> {
        let pem = text::read(file, MAX_BYTES)?;
        let certificates: Vec<_> =
            CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>()?;
        anyhow::ensure!(!certificates.is_empty(), "it has no certificate in PEM format");
        Ok(certificates)
    };
    read().with_context(|| format!("cannot read certificates from {}", file.display()))
}

/// Reads the certificates and the private key by which one side proves to the other who it is.
///
/// # Errors
/// If a file cannot be read, or does not hold what it should.
pub fn read_identity(
    certificate: &Path,
    key: &Path,
) -> anyhow::Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)> {
    let chain = read_certificates(certificate)?;
    let read = || -> anyhow::Result<_> {
        let pem = text::read(key, MAX_BYTES)?;
        Ok(PrivateKeyDer::from_pem_slice(pem.as_bytes())?)
    };
    let secret = read().with_context(|| format!("no private key in {}", key.display()))?;
    Ok((chain, secret))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn pem_files_are_decoded_and_limited() {
        let folder = tempfile::tempdir().unwrap();
        let [certificate, key] = ["CERTIFICATE", "PRIVATE KEY"].map(|kind| {
            let pem = format!("\u{feff}-----BEGIN {kind}-----\r\nAQID\r\n-----END {kind}-----\r\n");
            let utf16: Vec<_> = pem.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let file = folder.path().join(kind);
            fs::write(&file, utf16).unwrap();
            file
        });
        let (chain, secret) = read_identity(&certificate, &key).unwrap();
        assert_eq!([&*chain[0], secret.secret_der()], [[1, 2, 3]; 2]);

        for file in [&key, &certificate] {
            let large = fs::File::create(file).unwrap();
            large.set_len(MAX_BYTES + 1).unwrap();
            let error = format!("{:#}", read_identity(&certificate, &key).unwrap_err());
            let expected = format!("{}: it is larger than 16 MiB", file.display());
            assert!(error.ends_with(&expected), "{error}");
        }
    }
}
