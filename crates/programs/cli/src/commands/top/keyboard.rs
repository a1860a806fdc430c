//! Reads the keys that are pressed in `top`.

use std::io::{self, Read};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};
use tokio::sync::mpsc;

/// Reads keys without waiting for Enter, and without echo. The terminal settings are restored on drop.
pub(super) struct Keyboard {
    before: Option<Termios>,
    keys: mpsc::Receiver<String>,
}

impl Keyboard {
    /// Has no effect unless standard input is a terminal.
    pub(super) fn new() -> Keyboard {
        let (pressed, keys) = mpsc::channel(16);
        let Ok(before) = tcgetattr(io::stdin()) else { return Keyboard { before: None, keys } };
        let mut single = before.clone();
        single.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        single.special_codes[SpecialCodeIndex::VMIN] = 1;
        // If this fails, the key works after Enter.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &single);
        std::thread::spawn(move || {
            let mut bytes = [0; 256];
            while let Ok(count @ 1..) = io::stdin().read(&mut bytes)
                && pressed.blocking_send(String::from_utf8_lossy(&bytes[..count]).into_owned()).is_ok()
            {
            }
        });
        Keyboard { before: Some(before), keys }
    }

    /// What has arrived at once, such as the sequence of an arrow key. May be dropped and called again.
    pub(super) async fn next(&mut self) -> String {
        match self.keys.recv().await {
            Some(keys) => keys,
            None => std::future::pending().await,
        }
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
