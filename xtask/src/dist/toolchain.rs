//! Builds the static binary for an architecture, or says which tools are missing for that.

use std::{
    env,
    ffi::{OsStr, OsString},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Result, ensure};

use super::{Guidance, PROFILE, TRAINING, arch::Arch, paths, rustc};

/// Moves the blocks that the profile shows as cold out of their functions, and orders the rest by use. A request runs
/// much code once, so its cost depends on how many pages and cache lines that code occupies. Only the last crate needs
/// these flags, because all machine code is generated when it is linked.
const HOT_CODE_TOGETHER: [&str; 3] = [
    "-Clink-arg=-Wl,-z,keep-text-section-prefix",
    "-Cllvm-args=-enable-split-machine-functions",
    "-Cllvm-args=-enable-ext-tsp-block-placement",
];

/// The installed tools for an architecture.
pub(crate) struct Toolchain {
    pub(crate) arch: Arch,
    /// The C compiler, which also calls the linker; `None` for the machine's own architecture.
    cross_compiler: Option<OsString>,
}

impl Toolchain {
    /// # Errors
    /// Says what to install if a tool is missing.
    pub(crate) fn find(arch: Arch) -> Result<Toolchain> {
        let target = arch.target();
        let mut missing = Vec::new();
        if !libraries(arch)?.is_dir() {
            missing.push(format!("Rust's standard library: rustup target add {target}"));
        }
        let mut cross_compiler = None;
        if arch != Arch::of_host()? {
            let system = target.replace("-unknown", "");
            let variable = linker_variable(arch);
            let compiler = env::var_os(&variable).unwrap_or_else(|| format!("{system}-gcc").into());
            if !has_static_libc(&compiler) {
                missing.push(format!(
                    "{} with a static C library: apt install gcc-{} libc6-dev-{arch}-cross, or name another in {variable}",
                    compiler.display(),
                    system.replace('_', "-"),
                ));
            }
            cross_compiler = Some(compiler);
        }
        ensure!(missing.is_empty(), "the binary for {arch} needs\n  {}", missing.join("\n  "));
        Ok(Toolchain { arch, cross_compiler })
    }

    /// Builds the static binary without the time or the paths of this machine in it.
    pub(crate) fn build(&self, root: &Path, profile: &str, guidance: Guidance) -> Result<PathBuf> {
        let target = self.arch.target();
        let renamed = paths::renamed(root, self.arch)?;
        let remaps: Vec<String> = renamed.iter().map(|pair| format!("--remap-path-prefix={pair}")).collect();
        let c_flags: Vec<String> = renamed
            .iter()
            .map(|pair| format!("'-ffile-prefix-map={}'", pair.replace('\'', r"'\''")))
            .collect();
        let mut flags = vec!["-Ctarget-feature=+crt-static".to_owned()];
        // Cargo hashes flags into the names of files and directories, unless one of them renames a path.
        flags.extend_from_slice(&remaps);
        flags.push(match self.arch {
            // With full RELRO, rustc calls other crates through the global offset table. Direct calls are cheaper when
            // the caches are cold. The linker still makes the table read-only, because it gets `-z now`.
            Arch::Amd64 => "-Crelro-level=partial".to_owned(),
            // Static arm64 binaries have a fixed address anyway. This flag shrinks the global offset table, whose size
            // is limited by arm64.ld.
            Arch::Arm64 => "-Crelocation-model=static".to_owned(),
        });
        let mut layout: &[&str] = &[];
        match guidance {
            Guidance::Record => flags.push("-Cprofile-generate".to_owned()),
            // The recorded counts do not apply to another target or Cargo profile, where symbol names differ.
            Guidance::Use if self.arch != Arch::Amd64 || profile != PROFILE => {}
            Guidance::Use => {
                flags.push(format!("-Cprofile-use={}", root.join(TRAINING).display()));
                layout = &HOT_CODE_TOGETHER;
            }
        }
        let mut cargo = crate::cargo();
        if let Some(compiler) = &self.cross_compiler {
            cargo
                .env(linker_variable(self.arch), compiler)
                .env(format!("CC_{}", target.replace('-', "_")), compiler);
        }
        // The flags apply only to this target, so build scripts and macros are built as usual.
        let status = cargo
            .args(["rustc", "--locked", "--profile", profile, "--package", "mainstay", "--target", target])
            // Cargo already checked the Rust version when it built xtask, unless the caller disabled that check.
            .args(["--ignore-rust-version", "--bin", "mainstay", "--"])
            .args(self.link_arguments(root)?.iter().map(|argument| format!("-Clink-arg={argument}")))
            .args(layout)
            // These arguments have a hash of their own, and have paths for arm64.
            .args(remaps)
            .env(format!("CFLAGS_{}", target.replace('-', "_")), c_flags.join(" "))
            .env("CC_SHELL_ESCAPED_FLAGS", "1")
            // mimalloc contains the time of its compilation. Cargo would not compile it again for that of a new commit.
            .env("SOURCE_DATE_EPOCH", "0")
            .env("CARGO_INCREMENTAL", "0")
            .env("MAINSTAY_KUBE_DESCRIPTIONS", crate::kube_tables::write_descriptions(root)?)
            .env("CARGO_ENCODED_RUSTFLAGS", flags.join("\u{1f}"))
            .current_dir(root)
            .status()?;
        ensure!(status.success(), "the binary for {} cannot be built: {status}", self.arch);
        let folder = if profile == "dev" { "debug" } else { profile };
        Ok(crate::target(root).join(target).join(folder).join("mainstay"))
    }

    fn link_arguments(&self, root: &Path) -> Result<Vec<String>> {
        // Generic functions often have the same code for several types. The linker keeps one copy of each.
        let mut arguments = vec!["-Wl,--icf=all".to_owned()];
        match self.arch {
            Arch::Amd64 => arguments.push("-Wl,-z,now".to_owned()),
            Arch::Arm64 => arguments.extend([
                // GNU's linker cannot fold identical code. Rust's own linker is the default only for amd64.
                format!("-B{}", libraries(Arch::of_host()?)?.with_file_name("bin/gcc-ld").display()),
                "-fuse-ld=lld".to_owned(),
                // Kernels have pages of 4, 16 or 64 KiB.
                "-Wl,-z,max-page-size=65536".to_owned(),
                root.join("xtask/src/dist/arm64.ld").display().to_string(),
            ]),
        }
        Ok(arguments)
    }
}

/// Where Rust's standard library for an architecture is, if it is installed.
fn libraries(arch: Arch) -> Result<PathBuf> {
    Ok(rustc(&["--print", "target-libdir", "--target", arch.target()])?.into())
}

fn linker_variable(arch: Arch) -> String {
    format!("CARGO_TARGET_{}_LINKER", arch.target().replace('-', "_").to_uppercase())
}

fn has_static_libc(compiler: &OsStr) -> bool {
    // A compiler that does not find the file prints only its name.
    Command::new(compiler)
        .arg("-print-file-name=libc.a")
        .output()
        .is_ok_and(|output| output.stdout.starts_with(b"/"))
}
