//! The architectures of a release, and detection of a binary's architecture.

use std::{env::consts, fmt, fs::File, io::Read, path::Path};

use anyhow::{Context, Result, ensure};

/// A CPU architecture for which Linux packages are built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Arch {
    Amd64,
    Arm64,
}

impl Arch {
    pub(crate) const ALL: [Arch; 2] = [Arch::Amd64, Arch::Arm64];

    pub(crate) fn named(name: &str) -> Option<Arch> {
        Arch::ALL.into_iter().find(|arch| arch.name() == name)
    }

    pub(crate) fn of_host() -> Result<Arch> {
        let is_host = |arch: &Arch| consts::OS == "linux" && arch.target().starts_with(consts::ARCH);
        Arch::ALL.into_iter().find(is_host).context("a release is made on Linux, on amd64 or arm64")
    }

    /// Reads the ELF header (elf(5)).
    pub(crate) fn of_binary(path: &Path) -> Result<Arch> {
        /// `ELFCLASS64` and `ELFDATA2LSB`, which follow the magic number.
        const WIDE_LITTLE_ENDIAN: [u8; 2] = [2, 1];
        /// The offset of `e_machine`.
        const MACHINE_AT: usize = 18;
        let mut header = Vec::new();
        File::open(path)
            .and_then(|file| file.take(MACHINE_AT as u64 + 2).read_to_end(&mut header))
            .with_context(|| path.display().to_string())?;
        ensure!(
            header.len() == MACHINE_AT + 2 && header.starts_with(b"\x7fELF"),
            "{} is not a Linux executable: it has no ELF header",
            path.display()
        );
        let matches = |arch: &Arch| {
            header[4..6] == WIDE_LITTLE_ENDIAN && header[MACHINE_AT..] == arch.elf_machine().to_le_bytes()
        };
        let arch = Arch::ALL.into_iter().find(matches);
        arch.with_context(|| format!("{} is neither for amd64 nor for arm64", path.display()))
    }

    /// The name in Debian and in container images.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Arch::Amd64 => "amd64",
            Arch::Arm64 => "arm64",
        }
    }

    /// The name in RPMs.
    #[cfg(feature = "rpm")]
    pub(crate) fn machine(self) -> &'static str {
        match self {
            Arch::Amd64 => "x86_64",
            Arch::Arm64 => "aarch64",
        }
    }

    /// Rust's target.
    pub(crate) fn target(self) -> &'static str {
        match self {
            Arch::Amd64 => "x86_64-unknown-linux-gnu",
            Arch::Arm64 => "aarch64-unknown-linux-gnu",
        }
    }

    fn elf_machine(self) -> u16 {
        match self {
            Arch::Amd64 => 62,
            Arch::Arm64 => 183,
        }
    }
}

impl fmt::Display for Arch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
