//! Every command that a message, a help page or the web page suggests must be accepted as it is printed. This test
//! finds the commands in the sources, and passes them to the real parsers. Nothing is run. It also checks that commands are
//! written with the macros of `advice`, which add the flags of the cluster.

use std::{
    fs,
    path::{Path, PathBuf},
};

const PROGRAMS: [&str; 3] = ["mainstay ", "etcdctl ", "etcdutl "];

/// Where no command may be a plain string.
const TYPED: [&str; 4] =
    ["programs/cli/src", "operations", "mainstay-server/src/findings", "server/webpage/assets"];

/// Texts that mention a command without asking the user to run it: the command, and the words after it.
const MENTIONS: &[&str] = &[
    "mainstay recover apply` was interrupted",
    "mainstay recover apply` has left it",
    "mainstay cert user`\",",
    "mainstay apiserver\",",
    "mainstay repair\",",
    "mainstay encryption enable`",
    "mainstay encryption disable`",
];

/// Texts that only look like commands, or whose flags are put together elsewhere.
const NO_COMMANDS: &[&str] = &[
    "etcdctl version: ",
    "etcdutl version: ",
    "etcdctl or etcdutl",
    "mainstay g\"",
    "mainstay encryption {command}` was interrupted",
    // The help of a metric.
    "mainstay doctor` has its cure",
    // The name of a certificate authority.
    "mainstay {}\", backup::clock",
    // Labels in encrypted files.
    "mainstay blocks",
    "mainstay check\"",
    "mainstay key id\"",
    "mainstay keyring\"",
    "mainstay records\"",
    "mainstay wrap\"",
    // What a member lets a KMS plugin encrypt, to check it.
    "mainstay checks this KMS plugin",
];

#[test]
fn suggested_commands_are_accepted() {
    let mut files = Vec::new();
    sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), &mut files);
    let mut checked = 0;
    let mut refused = Vec::new();
    for file in files {
        let text = spelled_out(&messages(&fs::read_to_string(&file).expect("a source file")));
        let is_help = file.iter().any(|part| part == "tree" || part == "table");
        for (command, rest) in commands(&text) {
            if NO_COMMANDS.iter().any(|text| rest.starts_with(text)) {
                continue;
            }
            checked += 1;
            // Help pages name other commands, which only have to exist.
            let is_name = is_help && rest[command.len()..].starts_with('`') && !command.contains(" -");
            let is_mention = is_name || MENTIONS.iter().any(|mention| rest.starts_with(mention));
            let command = if is_mention { format!("{command} --help") } else { command.to_owned() };
            if let Err(why) = check(&words(&command)) {
                refused.push(format!("{}: {command}: {why}", file.display()));
            }
        }
    }
    assert!(checked > 150, "only {checked} commands were found");
    assert!(refused.is_empty(), "complete these commands, or add them to MENTIONS:\n{}", refused.join("\n"));
}

#[test]
fn commands_are_printed_only_through_their_type() {
    let mut files = Vec::new();
    for dir in TYPED {
        sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(dir), &mut files);
    }
    assert!(files.len() > 200, "only {} files were found", files.len());
    // Help pages are printed before a cluster is chosen, and the page's HTML before any script has run. `text.js` has the page's
    // own functions for commands.
    files.retain(|file| {
        !file.iter().any(|part| ["tree", "tree.rs", "index.html", "text.js"].iter().any(|name| part == *name))
    });
    let mut found = Vec::new();
    for file in files {
        let text = messages(&fs::read_to_string(&file).expect("a source file"));
        found.extend(
            untyped(&text, file.extension().is_some_and(|end| end == "rs"))
                .iter()
                .map(|line| format!("{}: {line}", file.display())),
        );
    }
    assert!(found.is_empty(), "write these with `advice::mainstay!`:\n{}", found.join("\n"));
}

/// The program's name before a word, and in Rust each `local!` whose command needs a cluster.
fn untyped(text: &str, is_rust: bool) -> Vec<&str> {
    let line = |at: usize| text[at..].lines().next().unwrap_or_default();
    let mut found: Vec<&str> = text.match_indices("mainstay ").map(|(at, _)| line(at)).collect();
    found.retain(|line| {
        !line.starts_with("mainstay =") && !NO_COMMANDS.iter().any(|text| line.starts_with(text))
    });
    let locals = text.split("local!(").skip(1).filter_map(|rest| rest.split('"').nth(1));
    found.extend(locals.filter(|line| is_rust && advice::Command::new((*line).to_owned()).needs_cluster()));
    found
}

#[test]
fn a_command_in_a_string_is_found() {
    let source =
        r#"say("then:\n  mainstay del k\n"); local!("del k"); mainstay!("del k"); local!("context list")"#;
    assert_eq!(untyped(&messages(source), true), ["mainstay del k", "del k"]);
}

/// Turns the macros and the page's functions into the commands that they print.
fn spelled_out(text: &str) -> String {
    let mut text = text.replace("!(\n\"", "!(\"");
    for name in ["mainstay", "local"] {
        for (call, quote) in [("!(", '"'), ("(", '\''), ("(", '`')] {
            text = text.replace(&format!("{name}{call}{quote}"), &format!("{quote}mainstay "));
        }
    }
    text
}

#[test]
fn incomplete_commands_are_found_and_refused() {
    let source = r#"// `mainstay comment`
        let advice = "see `mainstay member remove`, or mainstay get --prefx {key:?}; then\n  etcdctl alarm disarm --al\n";
        next("mainstay put 'a key' {} > out.txt")"#;
    let text = messages(source);
    let found: Vec<_> = commands(&text).into_iter().map(|(command, _)| words(command)).collect();
    let verdicts: Vec<_> = found.iter().map(|words| (words.join("|"), check(words).is_ok())).collect();
    let expected = [
        ("mainstay|member|remove", false),
        ("mainstay|get|--prefx|1", false),
        ("etcdctl|alarm|disarm|--al", false),
        ("mainstay|put|a key|1", true),
    ];
    assert_eq!(verdicts, expected.map(|(words, accepted)| (words.to_owned(), accepted)));
}

/// Collects the files of the product, without tests and examples.
fn sources(dir: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).expect("a directory of the sources").flatten() {
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        if ["tests", "tests.rs", "examples", "benches"].contains(&name.as_str()) {
            continue;
        }
        if path.is_dir() {
            sources(&path, files);
        } else if [".rs", ".js", ".html"].iter().any(|end| name.ends_with(end)) {
            files.push(path);
        }
    }
}

/// A source file without comments and tests. Continued lines are joined, and each `\n` in a string becomes a real line
/// break.
fn messages(source: &str) -> String {
    let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let mut text = String::new();
    for line in product
        .lines()
        .map(str::trim_start)
        .filter(|line| !["//", "/**", "* "].iter().any(|start| line.starts_with(start)))
    {
        match line.strip_suffix('\\') {
            Some(begun) => text.push_str(begun),
            None => text.extend([line, "\n"]),
        }
    }
    text.replace("\\\\\\n", "").replace("\\n", "\n").replace("\\\"", "\u{201c}")
}

/// The commands in a text. Each is paired with all the text from the start of that command on.
fn commands(text: &str) -> Vec<(&str, &str)> {
    let mut found = Vec::new();
    let mut done = 0;
    for (at, _) in text.match_indices(['m', 'e']) {
        let (before, rest) = text.split_at(at);
        let begins = ["`", "\"", "'", "<code>", "  ", ": ", "; ", ", ", " or ", " then ", "$(", "| "];
        if at < done
            || !PROGRAMS.iter().any(|program| rest.starts_with(program))
            || !begins.iter().any(|begin| before.ends_with(begin))
        {
            continue;
        }
        let ends: &[&str] = match before.chars().next_back() {
            Some('`') => &["`"],
            Some('\'') => &["'"],
            _ => &["\"", "\n", "`", ", ", "; ", ". ", ")", "</"],
        };
        let shell = [" > ", " < ", " <<", " | ", " #", " 2>", " &"];
        let end = ends.iter().chain(&shell).filter_map(|end| rest.find(end)).min().unwrap_or(rest.len());
        done = at + end;
        found.push((&rest[..end], rest));
    }
    found
}

/// Splits a command like a shell. Each placeholder of a format string becomes `1`.
fn words(command: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    let mut in_placeholder = false;
    for c in command.replace("${", "{").chars() {
        match c {
            '}' if in_placeholder => in_placeholder = false,
            _ if in_placeholder => {}
            '{' => {
                in_placeholder = true;
                word.get_or_insert_default().push('1');
            }
            '\'' | '"' | '\u{201c}' if quote.is_none_or(|open| open == c) => {
                quote = quote.is_none().then_some(c);
                word.get_or_insert_default();
            }
            ' ' if quote.is_none() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// Passes the words to the parser of their program.
fn check(words: &[String]) -> Result<(), String> {
    let texts: Vec<&str> = words.iter().map(String::as_str).collect();
    match texts[..] {
        ["mainstay", "etcdctl" | "etcdutl", ..] => check(&words[1..]),
        ["mainstay", "migrate", "from", ..] => cli::check_words(&words[1..]),
        ["mainstay", program @ ("migrate" | "repair"), ..] => etcdutl::check_words(program, &words[2..]),
        // The values are placeholders, so only the names of the flags can be checked.
        ["mainstay", "server", ref flags @ ..] => {
            let help = config::flags_help();
            let is_known =
                |flag: &&&str| help.split([' ', '\n']).any(|word| flag.split('=').next() == Some(word));
            let unknown = flags
                .iter()
                .filter(|word| word.starts_with("--") && !["--help", "--check-config"].contains(*word))
                .find(|flag| !is_known(flag));
            unknown.map_or(Ok(()), |flag| Err(format!("there is no flag {flag}")))
        }
        ["mainstay", "apiserver", ..] => match mainstay::apiserver::past::Request::parse(&words[2..])? {
            Some(_) => Ok(()),
            None => apiserver::Settings::parse(apiserver::Program::Mainstay, &words[2..]).map(drop),
        },
        ["mainstay", "gateway" | "grpc-proxy", "start", "--endpoints", _] => Ok(()),
        ["mainstay", ..] => cli::check_words(&words[1..]),
        ["etcdutl", ..] => etcdutl::check_words("etcdutl", &words[1..]),
        _ => etcdctl::check_words(&words[1..]),
    }
}
