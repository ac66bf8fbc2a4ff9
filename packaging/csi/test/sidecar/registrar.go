package main

import (
	"errors"
	"io/fs"
	"net"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"
)

// register serves the kubelet's service pluginregistration.Registration. The kubelet finds the socket by itself.
func register(endpoint string) error {
	const socket = "/registration/" + driver + "-reg.sock"
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	var info []byte // a PluginInfo: type, name, endpoint and supported versions
	for i, field := range []string{"CSIPlugin", driver, endpoint, "1.0.0"} {
		info = protowire.AppendString(protowire.AppendTag(info, protowire.Number(i+1), protowire.BytesType), field)
	}
	return grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if err := stream.RecvMsg(new(emptypb.Empty)); err != nil {
			return err
		}
		response := new(emptypb.Empty)
		if method, _ := grpc.MethodFromServerStream(stream); method == "/pluginregistration.Registration/GetInfo" {
			response.ProtoReflect().SetUnknown(info)
		}
		return stream.SendMsg(response)
	})).Serve(listener)
}
