// SPDX-License-Identifier: Apache-2.0

package cv

import (
	"strings"
	"testing"
)

func TestAnErrorHasItsNameAndItsWords(t *testing.T) {
	err := Run(t.Context(), "fs", "stat", ":/missing")
	if !Is(err, "ENOENT") || !strings.Contains(err.Error(), ":/missing") || strings.Contains(err.Error(), "{") {
		t.Fatal(err)
	}
}

func TestWordsDoNotNameAnError(t *testing.T) {
	if err := Run(t.Context(), "version", "--(ENOENT)"); Status(err) != Usage || Is(err, "ENOENT") {
		t.Fatal(err)
	}
}

func TestAnEventDoesNotAskToRepeatACommand(t *testing.T) {
	said := "refused\n  try: check secret_key; then repeat this command\n"
	if _, err := Program(t.Context(), said, "sh", "-c", "cat >&2; exit 1"); err == nil || err.Error() != "refused" {
		t.Fatal(err)
	}
}
