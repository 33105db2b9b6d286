// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.util.concurrent.atomic.AtomicLong;

/** Counts the users of something native, so that it is freed once, and only after the last of them. */
final class Gate {
    private static final long SHUT = Long.MIN_VALUE;

    private final AtomicLong state = new AtomicLong();

    /** False if it is shut. Otherwise the caller must leave. */
    boolean enter() {
        for (long now = state.get(); now >= 0; now = state.get()) {
            if (state.compareAndSet(now, now + 1)) {
                return true;
            }
        }
        return false;
    }

    /** True if the caller must free it. */
    boolean leave() {
        return state.decrementAndGet() == SHUT;
    }

    /** True if the caller must free it. */
    boolean shut() {
        return state.getAndUpdate(now -> now | SHUT) == 0;
    }
}
