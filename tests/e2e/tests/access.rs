//! Who may call what, on the built binary: each route of the table with each kind of caller, the peer port in each kind
//! of setup, and the commands that choose an identity.

mod commands;
mod peer_port;
mod setup;
mod table;
