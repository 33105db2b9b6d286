// SPDX-License-Identifier: Apache-2.0
//! One value from a thread to a task or another thread, without a runtime.
use std::pin::Pin;
use std::sync::{Arc, Condvar, Mutex};
use std::task::{Context, Poll, Waker};

struct Shared<T> {
    slot: Mutex<(Option<T>, Option<Waker>)>,
    filled: Condvar,
}

/// It must send.
pub(crate) struct Sender<T>(Arc<Shared<T>>);
pub(crate) struct Receiver<T>(Arc<Shared<T>>);

pub(crate) fn channel<T>() -> (Sender<T>, Receiver<T>) {
    let shared = Arc::new(Shared { slot: Mutex::new((None, None)), filled: Condvar::new() });
    (Sender(shared.clone()), Receiver(shared))
}

impl<T> Sender<T> {
    pub(crate) fn send(self, value: T) {
        let (_, waker) = std::mem::replace(&mut *self.0.slot.lock().unwrap(), (Some(value), None));
        match waker {
            Some(waker) => waker.wake(),
            None => self.0.filled.notify_one(),
        }
    }
}

impl<T> Receiver<T> {
    pub(crate) fn wait(self) -> T {
        self.0.filled.wait_while(self.0.slot.lock().unwrap(), |slot| slot.0.is_none()).unwrap().0.take().unwrap()
    }
}

impl<T> Future for Receiver<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let mut slot = self.0.slot.lock().unwrap();
        if let Some(value) = slot.0.take() {
            return Poll::Ready(value);
        }
        let _old = slot.1.replace(context.waker().clone());
        drop(slot);
        Poll::Pending
    }
}
