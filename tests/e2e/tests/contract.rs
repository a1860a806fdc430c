//! Tests a running server against each row of the contract.

mod audit;
mod bad_input;
mod cluster;
mod common;
mod coverage;
mod damage;
mod discovery;
mod errors;
mod flags;
mod gaps;
mod gateway;
mod grpc;
mod http;
mod metrics;
mod observed;
mod process;
mod proxy;
mod startup;
