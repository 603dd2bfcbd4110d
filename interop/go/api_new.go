//go:build !old

package main

import (
	"errors"

	dht "github.com/libp2p/go-libp2p-kad-dht"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/protocol/autonatv2"
)

// This file has the calls that differ between the libraries of go.mod and those of old.mod.

var (
	newDHT       = dht.New
	openedStream = (*pb.TraceEvent).GetOnNewOutboundStream
	closedStream = (*pb.TraceEvent).GetOnClosedOutboundStream
)

func startTester(node, dialer host.Host) (*autonatv2.AutoNAT, error) {
	tester, err := autonatv2.New(dialer)
	if err != nil {
		return nil, err
	}
	return tester, tester.Start(node)
}

func hasNoServer(err error) bool { return err == autonatv2.ErrNoPeers }

func isGraceful(err error) bool {
	var closed *network.ConnError
	return errors.As(err, &closed) && closed.Remote && closed.ErrorCode == network.ConnNoError
}
