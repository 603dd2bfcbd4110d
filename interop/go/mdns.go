package main

import (
	"fmt"
	"io"
	"os"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/discovery/mdns"
)

type foundPrinter struct{}

func (foundPrinter) HandlePeerFound(found peer.AddrInfo) {
	for _, addr := range found.Addrs {
		fmt.Printf("found %s/p2p/%s\n", addr, found.ID)
	}
}

// Runs a node with the default listeners that prints what mDNS finds, until its input ends. It dials no peer.
func runMdns(name string) error {
	node, err := libp2p.New(noiseOnly)
	if err != nil {
		return err
	}
	defer node.Close()
	fmt.Println("ready", node.ID())
	service := mdns.NewMdnsService(node, name, foundPrinter{})
	if err := service.Start(); err != nil {
		return err
	}
	defer service.Close()
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}
