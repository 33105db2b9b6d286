// SPDX-License-Identifier: Apache-2.0
//! Clusters that are missing, silent or lose their leader. The tests take turns, since they stop daemons.
mod common;

use std::io::{self, ErrorKind, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use common::{Finally, home, noise, run};
use curvine::{Options, blocking};

fn turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// Prepares a test with a client that waits for only a second. A busy machine may need several tries for that.
fn hastily<T>(prepare: impl Fn(blocking::Client) -> io::Result<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(60);
    let is_late = |error: &io::Error| matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::HostUnreachable);
    loop {
        match Options::new().timeout(Duration::from_secs(1)).connect_blocking().and_then(&prepare) {
            Err(error) if is_late(&error) && Instant::now() < deadline => println!("retrying: {error}"),
            result => return result.unwrap(),
        }
    }
}

#[test]
fn a_wrong_cluster_is_named() {
    let refusal = |options: Options| options.connect_blocking().unwrap_err();
    let nobody = format!("unix:{}/nobody.sock", std::env::var("CURVINE_LOCAL").unwrap());
    let error = refusal(Options::new().masters(&nobody).timeout(Duration::from_millis(200)));
    assert_eq!(error.kind(), ErrorKind::HostUnreachable);
    assert!(error.to_string().contains(&nobody), "{error}");
    let error = refusal(Options::new().masters("127.0.0.1:port"));
    assert_eq!(error.kind(), ErrorKind::InvalidInput);
    assert!(error.to_string().contains("127.0.0.1:port"), "{error}");
    let error = refusal(Options::new().config("/no/such.yaml"));
    assert!(error.to_string().contains("/no/such.yaml: No such file"), "{error}");
    assert_eq!(refusal(Options::new().timeout(Duration::ZERO)).kind(), ErrorKind::InvalidInput);
}

#[test]
fn silent_masters_end_a_call_at_its_deadline() {
    let _turn = turn();
    let client = hastily(Ok);
    let _resume = Finally(&["signal-daemon", "CONT", "cv-master"]);
    run(&["signal-daemon", "STOP", "cv-master"]);
    let error = client.create_dir_all("/never").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
    assert!(error.to_string().contains("cv cluster status"), "{error}");
}

struct Lines(Mutex<Vec<String>>);

impl log::Log for Lines {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        self.0.lock().unwrap().push(record.args().to_string());
    }

    fn flush(&self) {}
}

#[test]
fn the_error_of_a_write_is_never_lost() {
    static LINES: Lines = Lines(Mutex::new(Vec::new()));
    let _turn = turn();
    log::set_logger(&LINES).unwrap();
    log::set_max_level(log::LevelFilter::Error);
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let (home, mut closed, dropped, abandoned, _resume) = hastily(|client| {
        let home = home();
        client.create_dir(&home)?;
        let mut closed = client.create(format!("{home}/closed"))?;
        let mut dropped = client.create(format!("{home}/dropped"))?;
        let abandoned = runtime.block_on(client.to_async().create(format!("{home}/abandoned")))?;
        let mut write = || [&mut closed, &mut dropped].into_iter().try_for_each(|file| file.write_all(&noise(100_000)));
        write()?; // the worker reports its room, so the client gathers writes for a while
        let resume = Finally(&["signal-daemon", "CONT", "cv-worker"]);
        run(&["signal-daemon", "STOP", "cv-worker"]);
        write()?;
        Ok((home, closed, dropped, abandoned, resume))
    });

    // Not at the end of the file, so the request itself fails, and nobody is there to see it.
    drop(std::pin::pin!(abandoned.write_all_at(noise(100_000), 1 << 20)).poll(&mut Context::from_waker(Waker::noop())));
    LINES.0.lock().unwrap().clear(); // those of earlier tries
    let first = closed.flush().unwrap_err().to_string();
    assert_eq!(closed.write(b"x").unwrap_err().to_string(), first);
    assert_eq!(closed.close().unwrap_err().to_string(), first);
    assert!(runtime.block_on(abandoned.close()).unwrap_err().to_string().contains("abandoned"));
    drop(dropped);
    let lines = LINES.0.lock().unwrap();
    let incomplete = lines.iter().filter(|line| line.contains("is incomplete")).collect::<Vec<_>>();
    assert!(incomplete.len() == 1 && incomplete[0].contains(&format!("{home}/dropped")), "{lines:?}");
}

#[test]
fn a_job_goes_on_when_the_leader_is_killed() {
    let _turn = turn();
    let _restart = Finally(&["cv", "local", "up"]);
    let (client, home, content) = (blocking::Client::connect().unwrap(), home(), noise(70_000));
    client.create_dir(&home).unwrap();
    let mut log = client.create(format!("{home}/log")).unwrap();
    log.write_all(&content).unwrap();
    let killed = Arc::new(AtomicBool::new(false));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (step, steps) = std::sync::mpsc::channel();
    let tasks: [_; 16] = std::array::from_fn(|task| {
        let (client, directory, content) = (client.to_async(), format!("{home}/{task}"), content.clone());
        let (killed, step) = (killed.clone(), step.clone());
        runtime.spawn(async move {
            let (mut count, mut afterwards) = (0, 0);
            while afterwards < 5 {
                afterwards += killed.load(Ordering::Relaxed) as u32;
                let (temporary, path) = (format!("{directory}/temporary"), format!("{directory}/{count}"));
                client.write(&temporary, content.clone()).await.unwrap();
                client.rename_no_replace(&temporary, &path).await.unwrap();
                assert!(client.read(&path).await.unwrap() == content);
                step.send(()).unwrap();
                count += 1;
            }
            (directory, count)
        })
    });
    drop(step);
    assert_eq!(steps.iter().take(20).count(), 20);
    run(&["signal-daemon", "KILL", "leader"]);
    killed.store(true, Ordering::Relaxed);
    for task in tasks {
        let (directory, count) = runtime.block_on(task).unwrap();
        assert_eq!(client.read_dir(directory).count(), count);
    }
    log.write_all(&content).unwrap();
    log.close().unwrap();
    assert!(client.read(format!("{home}/log")).unwrap() == content.repeat(2));
}
