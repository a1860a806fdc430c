//! The tasks that a transport runs for each peer.

use std::sync::Arc;

use crate::{
    Stream, locator,
    peer::Peer,
    pipeline, prober, reader,
    shared::{Shared, Tasks},
    versions,
};

/// Starts `tasks`. They are aborted when the peer is stopped.
pub(crate) fn start(shared: &Arc<Shared>, peer: &Arc<Peer>, tasks: Tasks) {
    match tasks {
        Tasks::Pipeline => {
            let (holder, _) = peer.pipeline.attach();
            peer.own((0..pipeline::CONNECTIONS).map(|_| {
                let posting = pipeline::run(Arc::clone(shared), Arc::clone(peer), holder);
                shared.runtime.spawn(posting).abort_handle()
            }));
        }
        Tasks::Streams => peer.own([Stream::MsgApp, Stream::Message].map(|stream| {
            let reading = reader::run(Arc::clone(shared), Arc::clone(peer), stream);
            shared.runtime.spawn(reading).abort_handle()
        })),
        Tasks::Probes => {
            let urls = || peer.picker.pick_all();
            let asking = versions::run(shared.dialer.clone(), urls(), Arc::clone(peer));
            let locating =
                locator::run(shared.dialer.clone(), urls(), Arc::clone(peer), shared.config.cluster);
            let mut probes = vec![
                shared.runtime.spawn(asking).abort_handle(),
                shared.runtime.spawn(locating).abort_handle(),
            ];
            probes.extend(prober::NAMES.map(|name| {
                let probing = prober::run(shared.dialer.clone(), urls(), peer.id, name);
                shared.runtime.spawn(probing).abort_handle()
            }));
            peer.own_probes(probes);
        }
    }
}
