// SPDX-License-Identifier: Apache-2.0
//! Counts the lines of the files in a directory, and publishes the counts as a file.
//!
//!     cargo run --example lines -- /data /results/lines.txt
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use curvine::blocking::Client;

fn main() -> io::Result<()> {
    let [_, input, output] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err(io::Error::other("usage: lines DIRECTORY FILE"));
    };
    let client = Client::connect()?;
    let mut counts = String::new();
    for entry in client.read_dir(input) {
        let entry = entry?;
        if entry.metadata.is_file() {
            let file = BufReader::new(client.open(Path::new(input).join(&entry.name))?);
            let count = file.split(b'\n').try_fold(0, |count, line| line.map(|_| count + 1))?;
            counts += &format!("{} {count}\n", entry.name.display());
        }
    }
    print!("{counts}");
    client.write(output, counts).map(drop)
}
