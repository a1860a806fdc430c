//! Why discovery fails.

use client::Error;

/// The reason why discovery has failed.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// The entry of a registered member is not `name=url`.
    #[error("discovery: invalid peer URL")]
    InvalidUrl,
    /// The size is not a positive number.
    #[error("discovery: size key is bad")]
    BadSize,
    /// The token has no size, so it does not exist.
    #[error("discovery: size key not found")]
    SizeNotFound,
    /// Earlier members have already filled the cluster.
    #[error("discovery: cluster is full")]
    Full,
    /// The settings for the service are invalid.
    #[error(transparent)]
    Client(#[from] Error),
}
