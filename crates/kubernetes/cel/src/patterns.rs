//! Regular expressions with the syntax of Go, which schemas and expressions use.

mod alphabet;

use regex::{Regex, RegexBuilder};

use self::alphabet::Alphabet;

/// The engine reports only whether a compiled pattern fits into a size, so these are tried in turn. In bytes.
const SIZES: [usize; 5] = [4 << 10, 32 << 10, 256 << 10, 1 << 20, 8 << 20];
/// A pattern that needs more than the first this many sizes is translated to a smaller alphabet.
const PLAIN_SIZES: usize = 3;
/// The memory of a pattern besides its automaton, in bytes.
const BASE_BYTES: usize = 4 << 10;
/// The highest repetition count that Go allows.
const REPEATS_MAX: u64 = 1000;

/// A compiled regular expression.
#[derive(Debug)]
pub struct Pattern {
    regex: Regex,
    /// Set if `regex` expects input that is translated to this alphabet.
    alphabet: Option<Alphabet>,
    /// The size into which `regex` fits.
    size: usize,
}

impl Pattern {
    /// An upper estimate of its memory.
    pub fn bytes(&self) -> usize {
        BASE_BYTES + self.size
    }

    pub fn is_match(&self, text: &str) -> bool {
        match &self.alphabet {
            Some(alphabet) => self.regex.is_match(&alphabet.spelled(text)),
            None => self.regex.is_match(text),
        }
    }

    /// The first `max` matches.
    pub(super) fn find<'t>(&self, text: &'t str, max: usize) -> Vec<&'t str> {
        let Some(alphabet) = &self.alphabet else {
            return self.regex.find_iter(text).take(max).map(|found| found.as_str()).collect();
        };
        // The original and the translated text have the same number of characters, but their byte lengths differ.
        let spelled = alphabet.spelled(text);
        let mut indexes = spelled.char_indices().zip(text.char_indices()).peekable();
        let mut original = |at: usize| {
            while indexes.next_if(|((own, _), _)| *own < at).is_some() {}
            indexes.peek().map_or(text.len(), |(_, (original, _))| *original)
        };
        let found = self.regex.find_iter(&spelled).take(max);
        found.map(|found| &text[original(found.start())..original(found.end())]).collect()
    }
}

/// # Errors
/// When the pattern is invalid or too large.
pub fn compiled(pattern: &str) -> Result<Pattern, regex::Error> {
    let pattern = translated(pattern);
    match build(&pattern, &SIZES[..PLAIN_SIZES]) {
        Err(regex::Error::CompiledTooBig(_)) => match Alphabet::of(&pattern) {
            Some((alphabet, smaller)) => match build(&smaller, &SIZES) {
                Ok(built) => Ok(Pattern { alphabet: Some(alphabet), ..built }),
                // The translation adds groups, which can exceed the limit on nesting.
                Err(regex::Error::Syntax(_)) => build(&pattern, &SIZES[PLAIN_SIZES..]),
                Err(error) => Err(error),
            },
            None => build(&pattern, &SIZES[PLAIN_SIZES..]),
        },
        built => built,
    }
}

/// Compiles a pattern within the first of the sizes that is large enough.
fn build(pattern: &str, sizes: &[usize]) -> Result<Pattern, regex::Error> {
    let mut error = regex::Error::CompiledTooBig(0);
    for &size in sizes {
        match RegexBuilder::new(pattern).size_limit(size).build() {
            Ok(regex) => return Ok(Pattern { regex, alphabet: None, size }),
            Err(too_big @ regex::Error::CompiledTooBig(_)) => error = too_big,
            Err(other) => return Err(other),
        }
    }
    Err(error)
}

/// Why a pattern does not compile, with Go's error message where it is known.
pub fn problem_of_pattern(pattern: &str) -> Option<String> {
    checked(pattern).err()
}

/// Like [`compiled`], for a new pattern: what Go refuses is refused.
///
/// # Errors
/// See [`problem_of_pattern`].
pub fn checked(pattern: &str) -> Result<Pattern, String> {
    const IN_GO: [(&str, &str); 7] = [
        ("unclosed group", "missing closing )"),
        ("unopened group", "unexpected )"),
        ("unclosed character class", "missing closing ]"),
        ("look-around", "invalid or unsupported Perl syntax"),
        ("repetition operator missing", "missing argument to repetition operator"),
        ("escape sequence", "invalid escape sequence"),
        ("character class range", "invalid character class range"),
    ];
    if let Some((why, part)) = only_go_refuses(pattern) {
        return Err(format!("error parsing regexp: {why}: `{part}`"));
    }
    compiled(pattern).map_err(|error| {
        let why = error.to_string();
        let why = why.rsplit("error: ").next().unwrap_or_default();
        let why = IN_GO.into_iter().find(|(own, _)| why.contains(own)).map_or(why, |(_, in_go)| in_go);
        format!("error parsing regexp: {why}: `{pattern}`")
    })
}

/// Whether Go can parse a pattern. This is quick, because nothing is compiled.
pub(super) fn is_well_formed(pattern: &str) -> bool {
    let parsed = RegexBuilder::new(&translated(pattern)).size_limit(0).build();
    only_go_refuses(pattern).is_none() && !matches!(parsed, Err(regex::Error::Syntax(_)))
}

/// A construct that compiles here but that Go rejects, with the offending part of the pattern. Stored patterns may
/// contain such constructs.
fn only_go_refuses(pattern: &str) -> Option<(&'static str, &str)> {
    const CLASSES: &str =
        "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit";
    let mut at = 0;
    let mut in_brackets = false;
    let mut repetition = None;
    while let Some(letter) = pattern[at..].chars().next() {
        let rest = &pattern[at..];
        let through = |end: &str| rest.find(end).map_or(rest, |found| &rest[..found + end.len()]);
        let part = match letter {
            '\\' if rest.starts_with(r"\Q") => through(r"\E"),
            '\\' if [r"\p{", r"\P{", r"\x{"].iter().any(|start| rest.starts_with(start)) => through("}"),
            '\\' => &rest[..rest.ceil_char_boundary(2)],
            '[' if in_brackets && rest.starts_with("[:") && rest.get(..12).unwrap_or(rest).contains(":]") => {
                through(":]")
            }
            '[' if !in_brackets => ["[^]", "[]", "["].into_iter().find(|start| rest.starts_with(start))?,
            '(' if !in_brackets && rest.starts_with("(?") => &rest[..rest.ceil_char_boundary(3)],
            '{' if !in_brackets && is_repetition(rest.chars().skip(1)) => through("}"),
            _ => &rest[..letter.len_utf8()],
        };
        let is_counted = letter == '{' && part.len() > 1;
        let repeats = !in_brackets && (is_counted || "*+?".contains(letter));
        let class = part.strip_prefix("[:").map(|name| name.trim_matches(['^', ':', ']']));
        let is_too_high = |count: &str| count.parse().is_ok_and(|count: u64| count > REPEATS_MAX);
        match repetition {
            // One question mark after a repetition makes it lazy.
            Some((start, is_lazy)) if repeats && (is_lazy || letter != '?') => {
                return Some(("invalid nested repetition operator", &pattern[start..at + part.len()]));
            }
            _ if is_counted && part.split(['{', ',', '}']).any(is_too_high) => {
                return Some(("invalid repeat count", part));
            }
            _ if matches!(part, r"\u" | r"\U") => return Some(("invalid escape sequence", part)),
            _ if in_brackets && part.starts_with(r"\Q") => return Some(("invalid escape sequence", r"\Q")),
            _ if letter == '\\'
                && part.ends_with('}')
                && part.contains([':', '='])
                && !part.starts_with(r"\Q") =>
            {
                return Some(("invalid character class range", part));
            }
            _ if part == "(?P" && group_name(rest.chars().skip(1)) == 0 => {
                return Some(("invalid named capture", through(">")));
            }
            _ if matches!(part, "(?x" | "(?u" | "(?R" | "(?=" | "(?!") => {
                return Some(("invalid or unsupported Perl syntax", part));
            }
            _ if class.is_some_and(|name| !CLASSES.split(' ').any(|known| known == name)) => {
                return Some(("invalid character class range", part));
            }
            _ => {}
        }
        repetition = repeats.then(|| repetition.map_or((at, false), |(start, _)| (start, true)));
        in_brackets = if in_brackets { part != "]" } else { letter == '[' };
        at += part.len();
    }
    None
}

/// Translates a pattern from the syntax of Go. In Go, `\d`, `\w`, `\s` and `\b` match ASCII only, and an opening
/// bracket inside brackets is a plain character. So is an opening brace that does not start a repetition.
fn translated(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut letters = pattern.chars().peekable();
    let mut in_brackets = false;
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => match letters.next() {
                Some('d') => out.push_str("[0-9]"),
                Some('D') => out.push_str("[^0-9]"),
                Some('w') => out.push_str("[0-9A-Za-z_]"),
                Some('W') => out.push_str("[^0-9A-Za-z_]"),
                Some('s') => out.push_str(r"[\t\n\f\r ]"),
                Some('S') => out.push_str(r"[^\t\n\f\r ]"),
                Some('b') if !in_brackets => out.push_str(r"(?-u:\b)"),
                Some(sign @ ('<' | '>')) => out.push(sign),
                Some('Q') => {
                    let mut text = String::new();
                    while let Some(letter) =
                        letters.next().filter(|letter| *letter != '\\' || letters.next_if_eq(&'E').is_none())
                    {
                        text.push(letter);
                    }
                    out.push_str(&regex::escape(&text));
                }
                // A single digit other than zero would be a backreference.
                Some(first @ '0'..='7')
                    if first == '0' || letters.peek().is_some_and(|next| next.is_digit(8)) =>
                {
                    let rest = std::iter::from_fn(|| letters.next_if(|next| next.is_digit(8))).take(2);
                    let code = [first]
                        .into_iter()
                        .chain(rest)
                        .fold(0, |code, digit| code * 8 + digit.to_digit(8).unwrap_or_default());
                    out.push_str(&format!(r"\x{{{code:x}}}"));
                }
                Some(class @ ('p' | 'P')) if letters.next_if_eq(&'{').is_some() => {
                    let is_negated = (class == 'P') != letters.next_if_eq(&'^').is_some();
                    let name: String = std::iter::from_fn(|| letters.next_if(|next| *next != '}')).collect();
                    out.push_str(if is_negated { r"\P{" } else { r"\p{" });
                    out.push_str(&category_or_script(&name));
                    out.extend(letters.next());
                }
                other => {
                    out.push('\\');
                    out.extend(other);
                    // As in `\x{263A}`.
                    if other == Some('x') {
                        out.extend(letters.next_if_eq(&'{'));
                    }
                }
            },
            '[' if !in_brackets => {
                in_brackets = true;
                out.push('[');
                out.extend(letters.next_if_eq(&'^'));
                out.extend(
                    letters
                        .next_if(|first| "]-".contains(*first))
                        .into_iter()
                        .flat_map(|first| ['\\', first]),
                );
            }
            // In this engine, two dashes would mean class subtraction.
            '-' if in_brackets && letters.next_if_eq(&'-').is_some() => out.push_str(r"-\-"),
            // Group names are dropped: Go allows names that this engine rejects, including duplicates, and no CEL
            // function returns capture groups.
            '(' if !in_brackets => {
                let name = group_name(letters.clone());
                out.push_str(if name > 0 { "(?:" } else { "(" });
                letters.by_ref().take(name).for_each(drop);
            }
            // A named class, such as `[:alpha:]`.
            '[' if letters.peek() == Some(&':') => {
                out.push('[');
                out.extend(letters.by_ref().take_while(|letter| *letter != ']'));
                out.push(']');
            }
            '[' | '&' | '~' if in_brackets => out.extend(['\\', letter]),
            ']' => {
                in_brackets = false;
                out.push(']');
            }
            '{' if !in_brackets && !is_repetition(letters.clone()) => out.push_str(r"\{"),
            _ => out.push(letter),
        }
    }
    out
}

/// The length of `?P<name>` or `?<name>` after an opening parenthesis; 0 if there is none.
fn group_name(behind: impl Iterator<Item = char> + Clone) -> usize {
    let Some(start) =
        ["?P<", "?<"].into_iter().find(|start| behind.clone().take(start.len()).eq(start.chars()))
    else {
        return 0;
    };
    let mut rest = behind.skip(start.len()).peekable();
    let name = std::iter::from_fn(|| rest.next_if(|letter| letter.is_ascii_alphanumeric() || *letter == '_'))
        .count();
    if name > 0 && rest.next() == Some('>') { start.len() + name + 1 } else { 0 }
}

/// Whether the letters after an opening brace complete a repetition, such as `{2}`, `{2,}` or `{2,5}`.
fn is_repetition(behind: impl Iterator<Item = char>) -> bool {
    // Go allows at most 1000 repetitions.
    let text: String = behind.take("1000,1000}".len()).collect();
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    text.split_once('}').is_some_and(|(inner, _)| {
        let (min, max) = inner.split_once(',').unwrap_or((inner, ""));
        !min.is_empty() && is_number(min) && is_number(max)
    })
}

/// The name of a Unicode class, so qualified that only the classes which Go knows compile.
fn category_or_script(name: &str) -> String {
    let is_category = regex_syntax::parse(&format!(r"\p{{gc={name}}}")).is_ok();
    format!("{}={name}", if is_category { "gc" } else { "sc" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_mean_what_they_mean_in_go() {
        let fits = |pattern: &str, text: &str| compiled(pattern).unwrap().is_match(text);
        assert!(fits(r"^\w{1,253}$", "a_1") && !fits(r"^\w+$", "é") && !fits(r"^\d+$", "٣"));
        assert!(fits(r"^[\w.-]+$", "a.b-c") && fits(r"^[[:alpha:]_]+$", "a_") && fits("^[]a]+$", "]a"));
        assert!(fits(r"^[^[\]]+$", "a") && !fits("^[^[]+$", "a[") && fits(r"^\\d$", r"\d"));
        assert!(fits(r"é\ba", "éa") && compiled("(").is_err());
        assert!(fits("^{{a}}$", "{{a}}") && fits("^a{,2}$", "a{,2}") && fits("^[{]{1}$", "{"));
        assert!(fits(r"^\p{L}{2,}\x{61}$", "αβa") && !fits("^a{2,3}$", "aaaa"));
    }

    #[test]
    fn scripts_dashes_and_named_groups_are_those_of_go() {
        let fits = |pattern: &str, text: &str| compiled(pattern).unwrap().is_match(text);
        assert!(fits(r"^\p{Greek}+$", "αβ") && !fits(r"^\p{Greek}+$", "ab"));
        assert!(fits("^[--/]+$", "-./") && fits("^[+--]+$", "+,-") && !fits("^[+--]$", "."));
        assert!(fits("^(?P<1>a)(?<1>b)$", "ab") && compiled("[a--b]").is_err());
    }

    #[test]
    fn large_classes_can_be_repeated() {
        let tag = compiled(r"^(?i)[\p{L}\p{Z}\p{N}_.:/=+\-@]{2,256}€?$").unwrap();
        assert!(tag.alphabet.is_some());
        for (text, fits) in
            [("Größe 名前=٣", true), ("aä€", true), ("aä£", false), ("a!", false), ("ä", false)]
        {
            assert_eq!(tag.is_match(text), fits, "{text}");
        }
        assert!(tag.is_match(&"名".repeat(256)) && !tag.is_match(&"名".repeat(257)));
        let words = compiled(r"(?:\p{Lu}{1,500})?\p{Ll}{2,500}").unwrap();
        assert_eq!(words.find("€Übel, 名 x 𐐀ας", usize::MAX), ["Übel", "𐐀ας"]);
        assert!(compiled(&"[a-z]{1,1000}-".repeat(30)).is_ok());
        assert!(compiled("((a{1000}){1000}){1000}").is_err());
    }

    #[test]
    fn what_go_refuses_is_a_problem() {
        for good in
            [r"a*?b{2}?", r"[*+]+\*+", r"\Q**\E", r"(?i)[[:^alpha:]]", r"\x{1001}\012", r"\p{^L}", "[]**]"]
        {
            assert_eq!(problem_of_pattern(good), None, "{good}");
        }
        for bad in ["a**", "a*??", "a{2}{3}", "a{1001}", r"\u0041", "(?x)a", "[[:foo:]]", "("] {
            assert!(problem_of_pattern(bad).is_some(), "{bad}");
        }
        for class in [r"\p{Alphabetic}", r"\p{age=3.0}", r"\p{sc=Greek}", r"\p{L"] {
            assert!(compiled(class).is_err(), "{class}");
        }
        assert!(compiled(r"^\p{Any}\P{^Greek}\P{Lu}$").unwrap().is_match("1αa"));
        assert!(compiled(r"^\Qa.\E\<\101$").unwrap().is_match("a.<A"));
    }
}
