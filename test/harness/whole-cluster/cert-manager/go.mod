module cert-manager

go 1.27.0

// One module graph, so that the four programs share their compiled dependencies. The build adds the indirect ones.
require (
	github.com/cert-manager/cert-manager v1.22.0
	github.com/cert-manager/csi-driver v0.16.1
	github.com/kubernetes-csi/livenessprobe v1.1.1-0.20261123145223-11bc0d8e45f8
	github.com/kubernetes-csi/node-driver-registrar v1.3.1-0.20261123145223-94d9281501c9
)
