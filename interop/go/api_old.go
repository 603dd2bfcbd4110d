//go:build old

package main

import (
	"context"

	dht "github.com/libp2p/go-libp2p-kad-dht"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/p2p/protocol/autonatv2"
)

// This file replaces api_new.go in a build with `-modfile old.mod -tags old`.

var (
	openedStream = (*pb.TraceEvent).GetAddPeer
	closedStream = (*pb.TraceEvent).GetRemovePeer
)

func newDHT(node host.Host, options ...dht.Option) (*dht.IpfsDHT, error) {
	return dht.New(context.Background(), node, options...)
}

func startTester(node, dialer host.Host) (*autonatv2.AutoNAT, error) {
	tester, err := autonatv2.New(node, dialer)
	if err != nil {
		return nil, err
	}
	return tester, tester.Start()
}

func hasNoServer(err error) bool { return err == autonatv2.ErrNoValidPeers }

// This version does not report how a connection has ended.
func isGraceful(error) bool { return false }
