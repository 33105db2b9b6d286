# The image, the chart and cv-kube. Their tests lie beside the Go code and in tests/external/kubernetes.
IMAGE ?= curvine:$(VERSION)
DEBS  ?=
# Of the image, if it is not this machine's: amd64 or arm64.
IMAGE_ARCH ?=
kube  := $(CURDIR)/build/kubernetes
go    := cd kubernetes && CGO_ENABLED=0 GOFLAGS="$$(go env GOFLAGS) -trimpath"

##@ Kubernetes
.PHONY: go-deps cv-kube image kubernetes-check kubernetes-test lint-kubernetes kubernetes kubernetes-nodes
go-deps:
	@cd kubernetes && go list -m > /dev/null || { echo "this needs Go 1.27 or later, which most distributions lack" >&2; exit 1; }

cv-kube: go-deps ## the CSI driver and the helpers of the chart, into build/kubernetes
	$(Q)$(go) GOARCH=$(IMAGE_ARCH) go build -ldflags '-s -w -X main.version=$(VERSION)' -o $(kube)$(IMAGE_ARCH:%=/%)/cv-kube ./cmd/cv-kube

image: cv-kube ## the image for all pods; as root (IMAGE=NAME:TAG; IMAGE_ARCH=arm64; DEBS=DIR: of these packages for Debian 12, as any user)
	$(if $(DEBS),,packaging/deps.sh lab && packaging/deb/build.sh bookworm $(IMAGE_ARCH))
	kubernetes/build-image $(IMAGE) $(or $(DEBS),build/deb-bookworm$(IMAGE_ARCH:%=-%)) $(kube)$(IMAGE_ARCH:%=/%)/cv-kube \
	    $(BASE_IMAGE:%=--build-arg BASE=%)

kubernetes-check: go-deps ## install what is needed, and run the CSI sanity suite, our tests of driver and chart, and the linters
	@packaging/deps.sh all
	@$(MAKE) --no-print-directory $(if $(filter -j%,$(MAKEFLAGS)),,-j$$(nproc)) kubernetes-test
	@$(MAKE) --no-print-directory lint-kubernetes

# The driver mounts, so the tests get mounts of their own. T: only the Go tests that match.
kubernetes-test: cv-kube $(if $(CV_BIN),,$(programs))
	$(Q)$(go) PATH=$(kube):$$PATH CV_BIN=$(abspath $(or $(CV_BIN),$(O)/bin)) unshare --mount $$([ $$(id -u) = 0 ] || echo --map-root-user) \
	    ../tests/external/kubernetes/go-test $(if $(T),-run '$(T)')
	$(Q)PATH=$$(tests/external/kubernetes/install helm):$$PATH CV_BIN=$(abspath $(or $(CV_BIN),$(O)/bin)) tests/support/run-bats tests/external/kubernetes/chart.bats

lint-kubernetes: go-deps ## helm lint, go vet and golangci-lint find nothing
	$(Q)PATH=$$(tests/external/kubernetes/install helm):$$PATH helm lint --strict --quiet kubernetes/chart
	$(Q)$(go) go vet ./...
	$(Q)export PATH=$$(tests/external/kubernetes/install golangci-lint):$$PATH && $(go) golangci-lint run ./...

kubernetes: cv-kube ## start a real Kubernetes, and type docs/operating/kubernetes.md there; as root (DEBS=DIR: with these packages)
	packaging/deps.sh kubernetes
	packaging/deps.sh build
	tests/external/kubernetes/run cluster $(DEBS)
	tests/external/kubernetes/run clouds $(DEBS)
	$(MAKE) $(O)/bin/cv $(O)/bin/cv-fuse $(O)/tools/cv-rights
	LAB_IPV6=1 tests/external/kubernetes/run who-may $(DEBS)

kubernetes-nodes: cv-kube ## the same with three nodes and TLS, which are replaced, change disks and lose their masters
	packaging/deps.sh kubernetes
	tests/external/kubernetes/run nodes $(DEBS)
	tests/external/kubernetes/run recovery $(DEBS)
