//! Sleeps until a precise point in time.

use std::time::Instant;

use anyhow::Result;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use tokio::{io::AsyncReadExt, net::unix::pipe::Receiver};

/// A kernel timer. The runtime's timers fire up to a millisecond late.
///
/// Busy-waiting would be even more precise. But the host of a virtual machine may enforce one shared quota
/// for the VM's CPUs and disk, and would then pause the whole VM for a tenth of the time.
pub(crate) struct Alarm(Receiver);

impl Alarm {
    pub(crate) fn new() -> Result<Alarm> {
        let timer =
            timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
        // It is read like a pipe.
        Ok(Alarm(Receiver::from_owned_fd_unchecked(timer)?))
    }

    /// Returns at once if `time` has passed.
    pub(crate) async fn wait_until(&mut self, time: Instant) -> Result<()> {
        // A duration of zero would disarm the timer.
        while let Some(left) = time.checked_duration_since(Instant::now()).filter(|left| !left.is_zero()) {
            let once = Itimerspec { it_interval: Timespec::default(), it_value: left.try_into()? };
            timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &once)?;
            self.0.read_u64().await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn it_rings_each_time_and_never_early() {
        let mut alarm = Alarm::new().unwrap();
        for micros in [0, 300, 1, 2000] {
            let time = Instant::now() + Duration::from_micros(micros);
            alarm.wait_until(time).await.unwrap();
            assert!(Instant::now() >= time);
        }
    }
}
