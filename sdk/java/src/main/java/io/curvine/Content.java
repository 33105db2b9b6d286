// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;

/** What an input stream reads. Any thread. */
interface Content extends Closeable {
    /** Reads up to length bytes to the position of the buffer, which stays. Returns 0 at the end. */
    int read(long offset, ByteBuffer to, int length) throws IOException;

    default void setReadAhead(boolean on) throws IOException {
    }
}
