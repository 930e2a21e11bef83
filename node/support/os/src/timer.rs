//! A timer that any thread can set, and that one task waits for.

cfg_select! {
    target_os = "linux" => { pub use kernel::Timer; }
    _ => { pub use runtime::Timer; }
}

#[cfg(target_os = "linux")]
mod kernel {
    use std::io;
    use std::os::fd::OwnedFd;
    use std::time::{Duration, Instant};

    use rustix::time::{
        Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
        timerfd_settime,
    };
    use tokio::io::unix::AsyncFd;

    /// Postponing this timer never wakes the waiting thread, as postponing one of Tokio's does.
    pub struct Timer(AsyncFd<OwnedFd>);

    impl Timer {
        /// Creates a timer that is not set. Must be called in a runtime.
        #[allow(unsafe_code, reason = "Tokio has no safe way to register a file descriptor")]
        pub fn new() -> io::Result<Self> {
            let timer =
                timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
            // SAFETY: an `OwnedFd` stays open, and refers to the same timer, until it is dropped.
            Ok(Self(unsafe { AsyncFd::register(timer) }?))
        }

        /// Replaces the deadline.
        pub fn set(&self, deadline: Instant) {
            // A delay of zero would stop the timer.
            let delay = deadline.saturating_duration_since(Instant::now()).max(Duration::from_nanos(1));
            let it_value = Timespec::try_from(delay).expect("an `Instant` is a timespec");
            let once = Itimerspec { it_interval: Timespec::default(), it_value };
            timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &once)
                .expect("the timer and its delay are valid");
        }

        /// Completes once for each deadline that passes.
        pub async fn expired(&self) {
            // Setting the timer again resets its count, so it need not be read.
            if let Ok(mut ready) = self.0.readable().await {
                ready.clear_ready();
            }
        }
    }
}

#[cfg(any(test, not(target_os = "linux")))]
#[cfg_attr(target_os = "linux", allow(unreachable_pub, reason = "Linux only tests it"))]
mod runtime {
    use std::io;
    use std::time::Instant;

    use tokio::sync::watch;

    /// The waiting thread also wakes at a deadline that has been postponed since it went to sleep.
    pub struct Timer(watch::Sender<Option<Instant>>);

    impl Timer {
        /// Creates a timer that is not set.
        pub fn new() -> io::Result<Self> {
            Ok(Self(watch::Sender::new(None)))
        }

        /// Replaces the deadline.
        pub fn set(&self, deadline: Instant) {
            self.0.send_if_modified(|current| current.replace(deadline).is_none_or(|old| deadline < old));
        }

        /// Completes once for each deadline that passes.
        pub async fn expired(&self) {
            let mut changes = self.0.subscribe();
            while !self.0.send_if_modified(|current| current.take_if(|due| *due <= Instant::now()).is_some())
            {
                let deadline = *changes.borrow_and_update();
                match deadline {
                    Some(deadline) => _ = tokio::time::timeout_at(deadline.into(), changes.changed()).await,
                    None => _ = changes.changed().await,
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use tokio::time::timeout;

    const SHORT: Duration = Duration::from_millis(20);
    const LONG: Duration = Duration::from_secs(60);

    macro_rules! timer_test {
        ($name:ident, $timer:ty) => {
            #[tokio::test]
            async fn $name() {
                let timer = <$timer>::new().unwrap();
                let set_while_waiting = async |first: Duration, second: Duration, limit: Duration| {
                    timer.set(Instant::now() + first);
                    let set_again = async { timer.set(Instant::now() + second) };
                    tokio::join!(biased; timeout(limit, timer.expired()), set_again).0.is_ok()
                };
                assert!(set_while_waiting(2 * LONG, SHORT, LONG).await, "an earlier deadline applies");
                assert!(timeout(SHORT, timer.expired()).await.is_err(), "it expires once");
                assert!(!set_while_waiting(25 * SHORT, LONG, 30 * SHORT).await, "a later deadline applies");
                assert!(set_while_waiting(Duration::ZERO, Duration::ZERO, LONG).await);
            }
        };
    }

    timer_test!(timer_follows_its_last_deadline, super::Timer);
    timer_test!(portable_timer_follows_its_last_deadline, super::runtime::Timer);
}
