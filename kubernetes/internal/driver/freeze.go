// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"context"
	"regexp"

	"curvine/kubernetes/internal/cv"
)

var freezeValue = regexp.MustCompile(`^(true|false|[0-9a-f]{64})$`)

func (p *parameters) setFreeze(value string) (expected string) {
	if !freezeValue.MatchString(value) {
		return "true, false or the digest that cv freeze has printed"
	}
	if value != "false" {
		p.freeze = value
	}
	return ""
}

func (p *parameters) checkFreeze() error {
	if p.freeze != "" && (p.bucket == "" || p.bucketMode != "read-only") {
		return invalid(`the parameter "freeze" needs a bucket, and the bucket-mode read-only`)
	}
	return nil
}

// freezeBucket freezes the attached bucket if the volume asks for that. It outlasts the call's deadline, because a large
// bucket would otherwise begin again with each retry.
func (p *parameters) freezeBucket(ctx context.Context) error {
	switch p.freeze {
	case "":
		return nil
	case "true":
		return cv.Wait(context.WithoutCancel(ctx), "freeze", ":"+p.path)
	}
	return cv.Wait(context.WithoutCancel(ctx), "freeze", "--digest", p.freeze, ":"+p.path)
}
