//! A worker that runs a turn when its caller requests it.

use std::{
    panic,
    sync::Arc,
    sync::mpsc::{self, Receiver, Sender},
    thread::{self, JoinHandle},
    time::Duration,
};

use crate::{inbox::Inbox, space::steps, worker::JobHandler};

/// A worker and its jobs.
pub(super) struct ManualWorker<H: JobHandler> {
    /// `None` when the worker has exited or its turn is suspended.
    handler: Option<H>,
    jobs: Arc<Inbox<H::Job>>,
    batch: Vec<H::Job>,
    away: Option<Away<H>>,
}

/// A turn that runs on a dedicated thread and can be suspended.
struct Away<H: JobHandler> {
    /// Resumes the turn. Dropped when the turn must never resume.
    go: Option<Sender<()>>,
    progress: Receiver<Progress<H>>,
    thread: Option<JoinHandle<()>>,
}

enum Progress<H: JobHandler> {
    Waits,
    Done { handler: Option<H>, batch: Vec<H::Job> },
}

impl<H: JobHandler + Send + 'static> ManualWorker<H> {
    pub(super) fn new(handler: H, jobs: Arc<Inbox<H::Job>>) -> ManualWorker<H> {
        ManualWorker { handler: Some(handler), jobs, batch: Vec::new(), away: None }
    }

    /// The number of queued jobs.
    pub(super) fn waiting(&self) -> usize {
        self.jobs.len()
    }

    /// Takes the queued jobs. Returns whether there is work.
    pub(super) fn take_jobs(&mut self) -> bool {
        if self.away.is_some() {
            return true;
        }
        let Some(handler) = &self.handler else { return false };
        if self.batch.is_empty() {
            self.jobs.receive(&mut self.batch, Some(Duration::ZERO));
        }
        !self.batch.is_empty() || handler.has_more()
    }

    /// Runs the jobs. Returns `true` when the turn waits for space, which is only possible if `may` is set.
    pub(super) fn turn(&mut self, may: bool) -> bool {
        if may || self.away.is_some() {
            return self.step();
        }
        if self.handler.as_mut().is_some_and(|handler| !handler.handle(&mut self.batch)) {
            // Releases files and locks, as a thread does when it exits.
            self.handler = None;
        }
        false
    }

    /// Runs a turn that can be suspended. Nothing else runs until it is suspended or done.
    fn step(&mut self) -> bool {
        match (&self.away, self.handler.take()) {
            (Some(away), _) => _ = away.go.as_ref().map(|go| go.send(())),
            (None, Some(handler)) => self.away = Some(Away::begin(handler, std::mem::take(&mut self.batch))),
            (None, None) => return false,
        }
        let away = self.away.as_mut().expect("a turn was suspended or has just begun");
        match away.progress.recv() {
            Ok(Progress::Waits) => true,
            Ok(Progress::Done { handler, batch }) => {
                (self.handler, self.batch) = (handler, batch);
                self.away = None;
                false
            }
            Err(_) => {
                // The turn has panicked. The panic is passed to the caller.
                let thread = away.thread.take().map(JoinHandle::join);
                self.away = None;
                match thread {
                    Some(Err(reason)) => panic::resume_unwind(reason),
                    _ => false,
                }
            }
        }
    }
}

impl<H: JobHandler + Send + 'static> Away<H> {
    fn begin(mut handler: H, mut batch: Vec<H::Job>) -> Away<H> {
        let (go, next) = mpsc::channel();
        let (report, progress) = mpsc::channel();
        let body = move || {
            let waits = report.clone();
            steps::wait_by(move || waits.send(Progress::Waits).is_ok() && next.recv().is_ok());
            let handler = if handler.handle(&mut batch) { Some(handler) } else { None };
            // The receiver is dropped with the member.
            let _ = report.send(Progress::Done { handler, batch });
        };
        let thread = thread::Builder::new().name("step".into()).spawn(body);
        let thread = thread.unwrap_or_else(|e| panic!("cannot start a thread for a step: {e}"));
        Away { go: Some(go), progress, thread: Some(thread) }
    }
}

impl<H: JobHandler> Drop for Away<H> {
    /// A suspended turn ends when the member is dropped: its write fails.
    fn drop(&mut self) {
        self.go = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
