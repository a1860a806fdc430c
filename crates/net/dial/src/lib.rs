//! How outgoing connections choose their address and their proxy. Operators have set up their networks for programs in Go,
//! so Go's behaviour is the contract.

pub mod families;
mod no_proxy;

pub use no_proxy::NoProxy;
