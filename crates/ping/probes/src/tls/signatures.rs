//! Remembers which signatures of certificates are valid. That depends on no time and no setting,
//! and is nearly all the cost of a chain. So a reload, after which each chain is verified again,
//! does not overload the monitor, and thousands of chains share the check of their intermediate.
//!
//! The signature of a handshake does not come here.

use std::sync::LazyLock;

use heartprobe_http::tls::signature_algorithms;
use tokio_rustls::rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm,
};

use super::memory::{Digest, Memory};

/// The algorithms for the signatures of certificates.
pub static ALGORITHMS: LazyLock<Vec<&dyn SignatureVerificationAlgorithm>> =
    LazyLock::new(|| REMEMBERING.iter().map(|algorithm| algorithm as _).collect());

static REMEMBERING: LazyLock<Vec<Remembering>> =
    LazyLock::new(|| signature_algorithms().all.iter().copied().map(Remembering).collect());

static VALID: Memory<()> = Memory::new();

#[derive(Debug)]
struct Remembering(&'static dyn SignatureVerificationAlgorithm);

impl SignatureVerificationAlgorithm for Remembering {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let kinds = [self.public_key_alg_id(), self.signature_alg_id()];
        let digest = Digest::of([&kinds[0], &kinds[1], key, message, signature]);
        if VALID.get(digest).is_none() {
            self.0.verify_signature(key, message, signature)?;
            VALID.put(digest, (), |()| false);
        }
        Ok(())
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }
}
