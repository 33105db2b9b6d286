// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.DelegateToFileSystem;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.hadoop.fs.XAttrSetFlag;
import org.apache.hadoop.fs.permission.FsAction;

/** Curvine for {@link org.apache.hadoop.fs.FileContext}: name this class in {@code fs.AbstractFileSystem.cv.impl}. */
public class CurvineAbstractFileSystem extends DelegateToFileSystem {
    /** Hadoop calls this. */
    public CurvineAbstractFileSystem(URI uri, Configuration conf) throws IOException, URISyntaxException {
        super(uri, new CurvineFileSystem(), conf, uri.getScheme(), false);
    }

    /** In one step. Hadoop's own way deletes the target first. */
    @Override
    public void renameInternal(Path source, Path target, boolean overwrite) throws IOException {
        checkPath(source);
        checkPath(target);
        ((CurvineFileSystem) fsImpl).renameExactly(source, target, overwrite);
    }

    @Override
    public RemoteIterator<FileStatus> listStatusIterator(Path path) throws IOException {
        return fsImpl.listStatusIterator(path);
    }

    @Override
    public void access(Path path, FsAction action) throws IOException {
        fsImpl.access(path, action);
    }

    @Override
    public void setXAttr(Path path, String name, byte[] value, EnumSet<XAttrSetFlag> flags) throws IOException {
        fsImpl.setXAttr(path, name, value, flags);
    }

    @Override
    public byte[] getXAttr(Path path, String name) throws IOException {
        return fsImpl.getXAttr(path, name);
    }

    @Override
    public Map<String, byte[]> getXAttrs(Path path) throws IOException {
        return fsImpl.getXAttrs(path);
    }

    @Override
    public Map<String, byte[]> getXAttrs(Path path, List<String> names) throws IOException {
        return fsImpl.getXAttrs(path, names);
    }

    @Override
    public List<String> listXAttrs(Path path) throws IOException {
        return fsImpl.listXAttrs(path);
    }

    @Override
    public void removeXAttr(Path path, String name) throws IOException {
        fsImpl.removeXAttr(path, name);
    }
}
