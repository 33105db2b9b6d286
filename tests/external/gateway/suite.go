// SPDX-License-Identifier: Apache-2.0

// Runs the integration tests of versitygw against an endpoint: s3-suite ENDPOINT ID SECRET [TEST...].
// Without a test it runs the full flow. install-suite compiles it.
package main

import (
	"context"
	"os"

	"github.com/versity/versitygw/tests/integration"
)

func main() {
	conf := integration.NewS3Conf(integration.WithEndpoint(os.Args[1]), integration.WithAccess(os.Args[2]),
		integration.WithSecret(os.Args[3]), integration.WithRegion("us-east-1"))
	state := integration.NewTestState(context.Background(), conf, false)
	for _, name := range os.Args[4:] {
		state.Run(integration.GetIntTests()[name])
	}
	if len(os.Args) == 4 {
		integration.TestFullFlow(state)
	}
	state.Wait()
}
