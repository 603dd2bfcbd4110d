package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ipfs/go-cid"
	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multihash"
)

// kademlia is a node of the private DHT. It has no bootstrap peers.
type kademlia struct{ *dht.IpfsDHT }

func newKademlia(node host.Host, mode string) (kademlia, error) {
	modes := map[string]dht.ModeOpt{"client": dht.ModeClient, "server": dht.ModeServer}
	router, err := newDHT(node, dht.ProtocolPrefix("/septa-interop"), dht.Mode(modes[mode]),
		dht.NamespacedValidator("any", anyValue{}), dht.NamespacedValidator("max", maxValue{}))
	return kademlia{router}, err
}

type anyValue struct{}

func (anyValue) Validate(string, []byte) error { return nil }

func (anyValue) Select(string, [][]byte) (int, error) { return 0, nil }

// maxValue accepts every value but "bad", and selects the greatest.
type maxValue struct{}

func (maxValue) Validate(_ string, value []byte) error {
	if string(value) == "bad" {
		return errors.New("a bad value")
	}
	return nil
}

func (maxValue) Select(_ string, values [][]byte) (int, error) {
	best := 0
	for index, value := range values {
		if bytes.Compare(value, values[best]) > 0 {
			best = index
		}
	}
	return best, nil
}

// invent stores count providers of key that do not exist, each with these addresses.
func (k kademlia) invent(ctx context.Context, key cid.Cid, count string, addrs []string) error {
	number, err := strconv.Atoi(count)
	for ; err == nil && number > 0; number-- {
		hash, _ := multihash.Sum(fmt.Append(nil, number, addrs), multihash.SHA2_256, -1)
		err = k.record(ctx, key, peer.ID(hash), addrs)
	}
	return err
}

// record stores a provider as if it had announced these addresses.
func (k kademlia) record(ctx context.Context, key cid.Cid, id peer.ID, addrs []string) error {
	provider := peer.AddrInfo{ID: id}
	for _, addr := range addrs {
		provider.Addrs = append(provider.Addrs, multiaddr.StringCast(addr))
	}
	return k.ProviderStore().AddProvider(ctx, key.Hash(), provider)
}

func (k kademlia) command(node host.Host, words []string) (string, error) {
	if len(words) < 2 {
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
	case "put":
		length, err := strconv.Atoi(words[2])
		if err != nil {
			return "", err
		}
		return "", k.PutValue(ctx, "/any/"+words[1], make([]byte, length))
	case "put-value":
		return "", k.PutValue(ctx, words[1], []byte(words[2]))
	case "get-value":
		value, err := k.GetValue(ctx, words[1])
		return string(value), err
	case "invent":
		return "", k.invent(ctx, key, words[2], words[3:])
	case "record":
		id, err := peer.Decode(words[2])
		if err != nil {
			return "", err
		}
		return "", k.record(ctx, key, id, words[3:])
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
