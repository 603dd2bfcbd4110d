package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/ipfs/go-cid"
	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"
)

// kademlia is a node of the private DHT. It has no bootstrap peers.
type kademlia struct{ *dht.IpfsDHT }

func newKademlia(node host.Host, mode string) (kademlia, error) {
	modes := map[string]dht.ModeOpt{"client": dht.ModeClient, "server": dht.ModeServer}
	router, err := dht.New(node, dht.ProtocolPrefix("/septa-interop"), dht.Mode(modes[mode]))
	return kademlia{router}, err
}

func (k kademlia) command(node host.Host, words []string) (string, error) {
	if len(words) != 2 {
		return command(node, words)
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	key, err := cid.V1Builder{Codec: cid.Raw, MhType: multihash.SHA2_256}.Sum([]byte(words[1]))
	if err != nil {
		return "", err
	}
	switch words[0] {
	case "knows":
		id, err := peer.Decode(words[1])
		return fmt.Sprint(k.RoutingTable().Find(id) != ""), err
	case "find":
		id, err := peer.Decode(words[1])
		if err != nil {
			return "", err
		}
		found, err := k.FindPeer(ctx, id)
		return addresses(found), err
	case "provide":
		return "", k.Provide(ctx, key, true)
	case "holders":
		found, err := k.FindProviders(ctx, key)
		return addresses(found...), err
	}
	return command(node, words)
}

func addresses(peers ...peer.AddrInfo) string {
	var words []string
	for _, found := range peers {
		for _, addr := range found.Addrs {
			words = append(words, fmt.Sprintf("%s/p2p/%s", addr, found.ID))
		}
	}
	return strings.Join(words, " ")
}
