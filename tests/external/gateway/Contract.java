// SPDX-License-Identifier: Apache-2.0

import java.io.IOException;
import java.io.PrintWriter;
import java.net.URI;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.contract.*;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/** Hadoop's contract tests through WebHdfsFileSystem: java Contract webhdfs://HOST:PORT. They empty its root. */
public final class Contract extends AbstractFSContract {
    private static URI address;

    Contract(Configuration conf) {
        super(conf);
        for (String has : new String[] {
            "test.root-tests-enabled", "is-case-sensitive", "supports-append", "supports-atomic-rename", "supports-concat",
            "supports-seek", "supports-strict-exceptions", "supports-unix-permissions", "supports-settimes",
            "supports-getfilestatus", "supports-positioned-readable", "rename-returns-false-if-dest-exists",
            "rename-returns-false-if-source-missing", "create-visibility-delayed", "supports-seek-on-closed-file",
            "supports-available-on-closed-file", "rejects-seek-past-eof"}) {
            conf.setBoolean("fs.contract." + has, true);
        }
        conf.setInt("fs.contract.test.random-seek-count", 100);
    }

    @Override public FileSystem getTestFileSystem() throws IOException { return FileSystem.get(address, getConf()); }
    @Override public String getScheme() { return "webhdfs"; }
    @Override public Path getTestPath() { return new Path("/test"); }

    public static class Append extends AbstractContractAppendTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Concat extends AbstractContractConcatTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Summary extends AbstractContractContentSummaryTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Create extends AbstractContractCreateTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Delete extends AbstractContractDeleteTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Status extends AbstractContractGetFileStatusTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Mkdir extends AbstractContractMkdirTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Open extends AbstractContractOpenTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Rename extends AbstractContractRenameTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Root extends AbstractContractRootDirectoryTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Seek extends AbstractContractSeekTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }
    public static class Times extends AbstractContractSetTimesTest {
        @Override protected AbstractFSContract createContract(Configuration c) { return new Contract(c); }
    }

    public static void main(String[] args) {
        address = URI.create(args[0]);
        LauncherDiscoveryRequestBuilder request = LauncherDiscoveryRequestBuilder.request();
        for (Class<?> tests : Contract.class.getDeclaredClasses()) {
            request.selectors(DiscoverySelectors.selectClass(tests));
        }
        SummaryGeneratingListener listener = new SummaryGeneratingListener();
        LauncherFactory.create().execute(request.build(), listener);
        listener.getSummary().getFailures().forEach(
            f -> System.out.println("FAIL " + f.getTestIdentifier().getDisplayName() + ": " + f.getException()));
        listener.getSummary().printTo(new PrintWriter(System.out, true));
        System.exit(0);
    }
}
