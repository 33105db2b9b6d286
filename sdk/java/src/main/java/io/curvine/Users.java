// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

import org.apache.hadoop.security.UserGroupInformation;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Hadoop names users and groups, and Curvine numbers them. The host's database translates; a number stands for itself. */
final class Users {
    private static final Logger LOG = LoggerFactory.getLogger(CurvineFileSystem.class);
    private static final Set<String> REPORTED = ConcurrentHashMap.newKeySet();
    private static final int NOBODY = 65534;

    private final Map<Integer, String> users = new ConcurrentHashMap<>();
    private final Map<Integer, String> groups = new ConcurrentHashMap<>();

    /** The ids of Hadoop's current user: the user, the group, then the other groups. */
    static int[] caller(String fallback) throws IOException {
        String name = UserGroupInformation.getCurrentUser().getShortUserName();
        int[] process = Native.processIds();
        int[] ids = find(false, name);
        if (ids != null) {
            // A container may give its process groups that no database lists.
            return ids[0] == process[0] ? process : ids;
        }
        ids = fallback == null ? new int[] {NOBODY, NOBODY} : find(false, fallback);
        if (ids == null) {
            throw new IOException("fs.cv.fallback_user is '" + fallback + "': this host has no such user");
        }
        if (fallback == null && REPORTED.add(name)) {
            LOG.warn("This host has no user '{}', so it acts as nobody in Curvine. To choose another, set fs.cv.fallback_user", name);
        }
        return ids;
    }

    static int id(boolean isGroup, String name) throws IOException {
        int[] ids = find(isGroup, name);
        if (ids == null) {
            throw new IOException("this host has no " + (isGroup ? "group" : "user") + " '" + name + "': give its number instead");
        }
        return ids[0];
    }

    private static int[] find(boolean isGroup, String name) {
        int[] ids = Native.idsOf(isGroup, Native.string(name));
        if (ids == null && name.matches("\\d{1,10}") && Long.parseLong(name) < 0xffffffffL) {
            return new int[] {Integer.parseUnsignedInt(name), NOBODY};
        }
        return ids;
    }

    String name(boolean isGroup, int id) {
        Map<Integer, String> names = isGroup ? groups : users;
        String name = names.get(id);
        if (name == null) {
            byte[] found = Native.nameOf(isGroup, id);
            name = found == null ? Integer.toUnsignedString(id) : Native.text(found);
            names.put(id, name);
        }
        return name;
    }
}
