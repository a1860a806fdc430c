//! Turns names, files and serial numbers into the entries of a revocation list.

use std::path::{Path, PathBuf};

use advice::{advice, mainstay};
use cmdline::words;
use config::certs_dir::AUTHORITY;
use tls::{
    der::common_name,
    issued::{has_same_key, has_signed, key_since, serial, unpadded},
    revocation::{Entries, UNIQUE_SERIAL_BYTES, name_entry, revokes},
};

use crate::{
    commands::cert::{
        authority::Authority,
        folder::Folder,
        ledger::{self, Issued},
        rotate,
    },
    context::Context,
    fail::{Done, Failed},
    flag, output,
};

/// The longest serial number (RFC 5280, 4.1.2.2).
const SERIAL_BYTES_MAX: usize = 20;

pub(super) struct Selection<'a> {
    pub(super) entries: Entries,
    context: &'a Context,
    folder: &'a Folder,
    authority: &'a Authority,
    /// The certificate of the old authority, during a rotation.
    previous: Option<Vec<u8>>,
    known: Vec<Issued>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(
        context: &'a Context,
        folder: &'a Folder,
        authority: &'a Authority,
    ) -> Done<Selection<'a>> {
        let previous = rotate::previous(folder)?.map(|previous| previous.certificate);
        Ok(Selection {
            entries: Entries::new(),
            context,
            folder,
            authority,
            previous,
            known: ledger::all(folder)?,
        })
    }

    /// The known certificates that these entries revoke.
    pub(super) fn revoked_by(&self, entries: &Entries) -> Vec<&Issued> {
        let is_revoked = |der: &[u8]| revokes(entries, &self.authority.certificate, der) && self.is_own(der);
        self.known.iter().filter(|one| is_revoked(&one.der)).collect()
    }

    fn is_own(&self, certificate: &[u8]) -> bool {
        self.authority.has_signed(certificate) || self.previous.iter().any(|one| has_signed(one, certificate))
    }

    /// Adds what an argument stands for.
    pub(super) fn add(&mut self, word: &str) -> Done {
        let is_name = self.folder.pair(word).is_ok_and(|pair| pair.certificate.exists())
            || self.known.iter().any(|one| has_name(one, word));
        if is_name || self.context.flags.get(flag::REPLACED) {
            return self.add_name(word);
        }
        let path = PathBuf::from(words::to_os(word));
        if word.contains('/') || word.ends_with(".crt") || path.is_file() {
            let der = self.read(&path)?;
            self.known.push(Issued { name: String::new(), der: der.clone(), is_current: false });
            return self.add_key(&der);
        }
        let number = parse_serial(word);
        let has_number = |one: &&Issued| serial(&one.der) == number.as_deref() && self.is_own(&one.der);
        if let Some(found) = self.known.iter().find(has_number) {
            return self.add_key(&found.der.clone());
        }
        if !self.context.flags.get(flag::FORCE) {
            return Err(Failed::new(format!("{} has no certificate with the name or the serial number {word:?}", self.folder))
                .next(advice!("`{}` lists the names. If another copy of the directory has signed it, name its file, or add --force", mainstay!("cert show"))));
        }
        // A name such as `db1` is a number too.
        let is_number = |number: &Vec<u8>| number.len() >= UNIQUE_SERIAL_BYTES || word.starts_with("0x");
        self.entries.insert(number.filter(is_number).unwrap_or_else(|| name_entry(word, backup::clock().0)));
        Ok(())
    }

    /// Reads a certificate that the authority can revoke.
    fn read(&self, path: &Path) -> Done<Vec<u8>> {
        let der = self.folder.certificate(path)?;
        if self.folder.authorities()?.iter().any(|authority| has_same_key(authority, &der)) {
            return Err(Failed::misused("the authority cannot be revoked")
                .next(advice!("`{}`", mainstay!("cert rotate-ca --help"))));
        }
        if !self.is_own(&der) {
            let what = format!("{} is not signed by the authority in {}", path.display(), self.folder);
            return Err(Failed::new(what).next("revoke it with the tool that made it"));
        }
        Ok(der)
    }

    fn add_name(&mut self, name: &str) -> Done {
        let keeps_current = self.context.flags.get(flag::REPLACED);
        let path = self.folder.pair(name)?.certificate;
        let current =
            (keeps_current || name == AUTHORITY || path.exists()).then(|| self.read(&path)).transpose()?;
        let named = self.known.iter().filter(|one| has_name(one, name)).map(|one| one.der.clone());
        let (kept, meant): (Vec<_>, Vec<_>) =
            named.partition(|der| keeps_current && current.iter().any(|current| has_same_key(current, der)));
        if keeps_current && meant.is_empty() {
            output::eprint_text(&format!(
                "Warning: the directory knows no earlier key of {}, and its present key stays valid. If that key is the lost one, first replace it, with --overwrite\n",
                output::shown(name.as_bytes())
            ));
        }
        meant.iter().try_for_each(|der| self.add_key(der))?;
        // This covers what the directory has no record of: what release 1.0 has overwritten, or another copy has signed.
        if kept.iter().chain(&meant).any(|der| common_name(der).as_deref() == Some(name)) {
            let before = kept.iter().filter_map(|der| key_since(der)).min().unwrap_or(backup::clock().0);
            self.entries.insert(name_entry(name, before));
        }
        Ok(())
    }

    /// Adds all certificates for the key of this one. It is the key that was lost, and certificates are public.
    fn add_key(&mut self, certificate: &[u8]) -> Done {
        for Issued { der, .. } in &self.known {
            let Some(serial) = serial(der).filter(|_| has_same_key(der, certificate) && self.is_own(der))
            else {
                continue;
            };
            if serial.len() < UNIQUE_SERIAL_BYTES && !self.authority.has_signed(der) {
                return Err(Failed::new(
                    "the old authority's serial numbers are too short for the list of the new one",
                )
                .next(advice!("`{}` first", mainstay!("cert rotate-ca finish"))));
            }
            self.entries.insert(serial.to_vec());
        }
        Ok(())
    }
}

fn has_name(issued: &Issued, name: &str) -> bool {
    issued.name == name || common_name(&issued.der).as_deref() == Some(name)
}

/// Reads hex digits as OpenSSL and browsers print them.
fn parse_serial(text: &str) -> Option<Vec<u8>> {
    let digits =
        text.trim_start_matches("serial=").trim_start_matches("0x").chars().filter(|c| !": ".contains(*c));
    let digits: Vec<u8> = digits.map(|c| Some(c.to_digit(16)? as u8)).collect::<Option<_>>()?;
    let bytes: Vec<u8> =
        digits.rchunks(2).rev().map(|pair| pair.iter().fold(0, |byte, digit| byte << 4 | digit)).collect();
    Some(unpadded(&bytes).to_vec()).filter(|number| (1..=SERIAL_BYTES_MAX).contains(&number.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serial_numbers_are_read_in_all_usual_forms() {
        for text in ["0a1b", "A1B", "00:0A:1B", "serial=0A1B", "0xa1b", "0a 1b"] {
            assert_eq!(parse_serial(text), Some(vec![0x0a, 0x1b]), "{text}");
        }
        for text in ["", "0x", "ann", "ä", &"ab".repeat(21)] {
            assert_eq!(parse_serial(text), None, "{text}");
        }
    }
}
