//! Completion scripts for `mainstay` and for `etcd`. `mainstay server` has the flags of `etcd`.

use cmdline::{Shell, Word, script_of_words, script_with};

use crate::{fail::Done, output, tree::PROGRAM};

pub(crate) async fn run(shell: Shell) -> Done {
    output::say(scripts(shell))
}

fn scripts(shell: Shell) -> String {
    let word = |flag: &'static config::Flag| {
        (format!("--{}", flag.name), flag.help.lines().next().unwrap_or_default())
    };
    let flags: Vec<Word> = config::flags().map(word).collect();
    script_with(&PROGRAM, shell, "server", &flags) + &script_of_words("etcd", shell, &flags)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_has_its_flags() {
        let text = scripts(Shell::Bash);
        let server = text.lines().find(|line| line.trim_start().starts_with("'server')")).unwrap();
        assert!(server.contains("--data-dir"), "{server}");
        assert!(text.contains("complete -o default -F _etcd etcd\n"));
    }
}
