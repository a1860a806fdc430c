//! Lets the `q` key quit `top`.

use std::io::{self, Read};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};
use tokio::sync::oneshot;

/// Reads keys without waiting for Enter, and without echo. The terminal settings are restored on drop.
pub(super) struct Keyboard {
    before: Option<Termios>,
    quit: Option<oneshot::Receiver<()>>,
}

impl Keyboard {
    /// Has no effect unless standard input is a terminal.
    pub(super) fn new() -> Keyboard {
        let Ok(before) = tcgetattr(io::stdin()) else { return Keyboard { before: None, quit: None } };
        let mut single = before.clone();
        single.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        single.special_codes[SpecialCodeIndex::VMIN] = 1;
        // If this fails, the key works after Enter.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &single);
        let (pressed, quit) = oneshot::channel();
        std::thread::spawn(move || {
            if io::stdin().lock().bytes().map_while(Result::ok).any(|key| key.eq_ignore_ascii_case(&b'q')) {
                // The receiver is gone if `top` was interrupted.
                let _ = pressed.send(());
            }
        });
        Keyboard { before: Some(before), quit: Some(quit) }
    }

    /// Waits until `q` is pressed. May be dropped and called again.
    pub(super) async fn quit(&mut self) {
        if let Some(quit) = &mut self.quit
            && quit.await.is_ok()
        {
            return;
        }
        self.quit = None;
        std::future::pending::<()>().await;
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        if let Some(before) = &self.before {
            // The terminal may be gone.
            let _ = tcsetattr(io::stdin(), OptionalActions::Now, before);
        }
    }
}
