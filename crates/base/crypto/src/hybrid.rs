//! The key exchange X25519MLKEM768. In both key shares and in the secret, the part of ML-KEM precedes that of X25519.

use ml_kem::{
    B32, Decapsulate, KeyExport, Seed,
    ml_kem_768::{DecapsulationKey, EncapsulationKey},
};
use ring::rand::{SecureRandom, SystemRandom};
use rustls::{
    Error, NamedGroup, PeerMisbehaved, ProtocolVersion,
    crypto::{
        ActiveKeyExchange, CompletedKeyExchange, SharedSecret, SupportedKxGroup, ring::kx_group::X25519,
    },
    ffdhe_groups::FfdheGroup,
};

const X25519_BYTES: usize = 32;
const INVALID_SHARE: Error = Error::PeerMisbehaved(PeerMisbehaved::InvalidKeyShare);

#[derive(Debug)]
pub(crate) struct X25519MlKem768;

impl SupportedKxGroup for X25519MlKem768 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let key = DecapsulationKey::from_seed(random::<Seed>()?);
        let curve = X25519.start()?;
        let share = [&key.encapsulation_key().to_bytes()[..], curve.pub_key()].concat();
        Ok(Box::new(ClientKeys { key, curve, share }))
    }

    fn start_and_complete(&self, share: &[u8]) -> Result<CompletedKeyExchange, Error> {
        let (key, point) = split(share)?;
        let key = EncapsulationKey::new(key).map_err(|_| INVALID_SHARE)?;
        let curve = X25519.start_and_complete(point)?;
        let (ciphertext, secret) = key.encapsulate_deterministic(&random::<B32>()?);
        Ok(CompletedKeyExchange {
            group: self.name(),
            pub_key: [&ciphertext[..], &curve.pub_key].concat(),
            secret: [&secret[..], curve.secret.secret_bytes()].concat().into(),
        })
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        version == ProtocolVersion::TLSv1_3
    }
}

/// What a client keeps until the server has answered.
struct ClientKeys {
    key: DecapsulationKey,
    curve: Box<dyn ActiveKeyExchange>,
    share: Vec<u8>,
}

impl ActiveKeyExchange for ClientKeys {
    fn complete(self: Box<Self>, share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, point) = split(share)?;
        let curve = self.curve.complete(point)?;
        Ok([&self.key.decapsulate(ciphertext)[..], curve.secret_bytes()].concat().into())
    }

    // The point is also sent as a share of its own, which saves a round trip with servers that lack the hybrid.
    fn hybrid_component(&self) -> Option<(NamedGroup, &[u8])> {
        Some((NamedGroup::X25519, self.curve.pub_key()))
    }

    fn complete_hybrid_component(self: Box<Self>, point: &[u8]) -> Result<SharedSecret, Error> {
        self.curve.complete(point)
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }
}

/// The two parts of a share. The type of the first decides its length.
fn split<'a, T: TryFrom<&'a [u8]>>(share: &'a [u8]) -> Result<(T, &'a [u8]), Error> {
    let (first, point) = share.split_last_chunk::<X25519_BYTES>().ok_or(INVALID_SHARE)?;
    Ok((first.try_into().map_err(|_| INVALID_SHARE)?, point))
}

fn random<T: Default + AsMut<[u8]>>() -> Result<T, Error> {
    let mut bytes = T::default();
    SystemRandom::new().fill(bytes.as_mut()).map_err(|_| Error::FailedToGetRandomBytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_sides_get_one_secret_that_depends_on_both_parts() {
        for changed in [None, Some(0), Some(1100)] {
            let client = X25519MlKem768.start().unwrap();
            let mut server = X25519MlKem768.start_and_complete(client.pub_key()).unwrap();
            assert_eq!((client.pub_key().len(), server.pub_key.len()), (1216, 1120));
            changed.into_iter().for_each(|at| server.pub_key[at] ^= 1);
            let secret = client.complete(&server.pub_key).unwrap();
            assert_eq!(secret.secret_bytes() == server.secret.secret_bytes(), changed.is_none());
        }
    }

    #[test]
    fn invalid_shares_are_refused() {
        let valid = X25519MlKem768.start().unwrap().pub_key().to_vec();
        let beyond_the_modulus = [&[0xff; 1184], &valid[1184..]].concat();
        let zero_point = [&valid[..1184], &[0; 32]].concat();
        for share in [&[][..], &valid[..32], &valid[1..], &beyond_the_modulus, &zero_point] {
            assert!(X25519MlKem768.start_and_complete(share).is_err());
            assert!(X25519MlKem768.start().unwrap().complete(share).is_err());
        }
    }
}
