//! `micro` lists the benchmarks: name, repetitions, the counted function (if only one is counted), description.
//! `micro NAME COUNT` runs one.

use std::{env, process::ExitCode};

use micro::WORKS;

fn main() -> ExitCode {
    let mut args = env::args().skip(1);
    let Some(name) = args.next() else {
        for work in &WORKS {
            println!("{}\t{}\t{}\t{}", work.name, work.count, work.counted.unwrap_or_default(), work.each);
        }
        return ExitCode::SUCCESS;
    };
    let work = WORKS.iter().find(|work| work.name == name);
    let (Some(work), Some(Ok(count))) = (work, args.next().map(|count| count.parse())) else {
        eprintln!("usage: micro [NAME COUNT]; without arguments it lists the names");
        return ExitCode::from(2);
    };
    (work.start)()(count);
    ExitCode::SUCCESS
}
