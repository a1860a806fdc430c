//! Invalid TLS connections to every secure listener of a running server. They must be refused with a reason
//! in the log, while a valid client is still served.

mod certificates;
mod files;
mod hello;
mod names;
mod probe;
mod rotation;
mod server;
