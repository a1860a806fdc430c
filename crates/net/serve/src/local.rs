//! Serves connections that do not come from a listener, on the caller's thread.

use std::{future::Future, rc::Rc, sync::Arc};

use tokio::{
    net::UnixStream,
    sync::{mpsc, watch},
    task::JoinSet,
};

use crate::{
    app::App,
    budget::{Budget, Share},
    config::{Config, Traffic},
    connection::{self, Incoming},
    offenders::Offenders,
    thread::{Clock, Common, Phase, Scheduler, Thread, read_buffer},
    wire::Socket,
};

/// An application on the caller's thread. Dropping it ends its background work.
pub struct Local<A> {
    thread: Rc<Thread>,
    app: Rc<A>,
    _tasks: JoinSet<()>,
    _phase: watch::Sender<Phase>,
}

impl<A: App> Local<A> {
    /// Must be called in a `LocalSet`. Settings for threads have no effect.
    pub fn new(config: Config, make_app: impl FnOnce(&Rc<Thread>) -> A) -> Local<A> {
        let (phase, phase_receiver) = watch::channel(Phase::Serving);
        let (detached, mut detached_new) = mpsc::unbounded_channel();
        let thread = Rc::new(Thread {
            index: 0,
            share: Share::new(Budget::new(config.limits.bytes_in_flight_max)),
            phase: phase_receiver,
            common: Arc::new(Common {
                limits: config.limits,
                keepalive: config.keepalive,
                notify: config.notify,
                offenders: Offenders::default(),
            }),
            buffer: read_buffer(),
            buffers: Rc::default(),
            detached,
            clock: Clock::default(),
            scheduler: Scheduler::default(),
        });
        let app = Rc::new(make_app(&thread));
        let mut tasks = JoinSet::new();
        tasks.spawn_local(Rc::clone(&app).run());
        tasks.spawn_local(async move {
            let mut running = JoinSet::new();
            while let Some(task) = detached_new.recv().await {
                running.spawn_local(task);
            }
        });
        Local { thread, app, _tasks: tasks, _phase: phase }
    }

    /// Serves a connection until it ends.
    pub fn serve(&self, stream: UnixStream, traffic: Traffic) -> impl Future<Output = ()> + use<A> {
        let incoming = Incoming {
            socket: Socket::Unix(stream),
            remote: "@".into(),
            traffic,
            tls: None,
            mixed: false,
            pages_only: false,
            has_login: Rc::default(),
        };
        connection::serve(Rc::clone(&self.thread), Rc::clone(&self.app), incoming)
    }
}
