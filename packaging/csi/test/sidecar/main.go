// Sidecar stands in for the provisioner, the resizer and the registrar of Kubernetes in the suite kubelet,
// since no package has them. Its first argument names one of them. It does only what that suite needs,
// but in the chart's pods, with their sockets and their service account.
package main

import (
	"log"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

const (
	driver       = "csi.dfs-go.github.io"
	pollInterval = 3 * time.Second
)

func main() {
	address := pflag.String("csi-address", "", "the socket of the driver")
	endpoint := pflag.String("kubelet-registration-path", "", "that socket as the kubelet sees it")
	pflag.CommandLine.ParseErrorsAllowlist.UnknownFlags = true
	pflag.Parse()
	role := pflag.Arg(0)
	if role == "registrar" {
		log.Fatal(register(*endpoint))
	}
	conn, err := grpc.NewClient("unix://"+*address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	api, err := newAPIServer()
	if err != nil {
		log.Fatal(err)
	}
	c := controller{api, csi.NewControllerClient(conn)}
	reconcile, known := map[string]func() error{"provisioner": c.provision, "resizer": c.resize}[role]
	if !known {
		log.Fatalf("unknown role %q", role)
	}
	for range time.Tick(pollInterval) {
		if err := reconcile(); err != nil {
			log.Print(err)
		}
	}
}
