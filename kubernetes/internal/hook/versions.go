// SPDX-License-Identifier: Apache-2.0

package hook

import (
	"context"
	"errors"
	"fmt"

	"curvine/kubernetes/internal/cv"
)

var errTooOld = errors.New("a master or worker runs a version before 0.7, and the pods of this version would not work beside it. " +
	"Nothing was changed: upgrade to the chart and image of 0.7 first, and then to this version")

// checkVersions refuses a rollout that would stall at its first pod. The later checks judge a cluster that does not respond.
func checkVersions(ctx context.Context) error {
	var nodes []struct{ Role, Version string }
	if err := cv.Ask(ctx, &nodes, "node", "list"); cv.Is(err, "CV_DAEMON_TOO_OLD") {
		return errTooOld
	}
	for _, n := range nodes {
		var minor int
		if _, err := fmt.Sscanf(n.Version, "0.%d", &minor); err == nil && minor < 7 && (n.Role == "master" || n.Role == "worker") {
			return errTooOld
		}
	}
	return nil
}
