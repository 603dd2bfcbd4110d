package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/autonatv2"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	"github.com/multiformats/go-multiaddr"
)

// natOptions configures a node on a host of interop/lab.
func natOptions(port string, options []string) []libp2p.Option {
	chosen := []libp2p.Option{libp2p.ListenAddrStrings(listenAddr("0.0.0.0", port))}
	switch {
	case slices.Contains(options, "relay"):
		return append(chosen, libp2p.EnableRelayService(), libp2p.ForceReachabilityPublic(), libp2p.EnableAutoNATv2())
	case len(options) == 2 && options[0] == "auto-relay":
		relay, err := peer.AddrInfoFromString(options[1])
		if err != nil {
			return append(chosen, func(*libp2p.Config) error { return err })
		}
		return append(chosen, libp2p.EnableAutoRelayWithStaticRelays([]peer.AddrInfo{*relay}))
	case slices.Contains(options, "no-punch"):
		return chosen
	}
	return append(chosen, libp2p.EnableHolePunching())
}

// reserve gets a reservation at each relay among the options, unless that is left to the library.
func reserve(node host.Host, options []string) error {
	if slices.Contains(options, "auto-relay") {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	for _, option := range options {
		if !strings.HasPrefix(option, "/") {
			continue
		}
		relay, err := peer.AddrInfoFromString(option)
		if err != nil {
			return err
		}
		if _, err := client.Reserve(ctx, node, *relay); err != nil {
			return err
		}
	}
	return nil
}

func natCommand(node host.Host, words []string) (string, error) {
	switch {
	case len(words) == 2 && words[0] == "path":
		return path(node, words[1])
	case len(words) == 1 && words[0] == "protocols":
		return strings.Trim(fmt.Sprint(node.Mux().Protocols()), "[]"), nil
	case len(words) == 1 && words[0] == "addrs":
		return strings.Trim(fmt.Sprint(node.Addrs()), "[]"), nil
	case len(words) == 1 && words[0] == "reachability":
		return reachability(node)
	case len(words) == 3 && words[0] == "test":
		return test(node, words[1], words[2])
	}
	return command(node, words)
}

func path(node host.Host, name string) (string, error) {
	id, err := peer.Decode(name)
	best := "none"
	for _, connection := range node.Network().ConnsToPeer(id) {
		if !strings.Contains(connection.RemoteMultiaddr().String(), "/p2p-circuit") {
			return "direct", err
		}
		best = "relayed"
	}
	return best, err
}

// reachability waits for the verdict of AutoNAT v1.
func reachability(node host.Host) (string, error) {
	changes, err := node.EventBus().Subscribe(new(event.EvtLocalReachabilityChanged))
	if err != nil {
		return "", err
	}
	defer changes.Close()
	return (<-changes.Out()).(event.EvtLocalReachabilityChanged).Reachability.String(), nil
}

// test asks the AutoNAT server at the address server to dial addr. It can be called once.
func test(node host.Host, server, addr string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	request, err := multiaddr.NewMultiaddr(addr)
	if err != nil {
		return "", err
	}
	// The library takes a second host for its own server, which no test uses.
	dialer, err := libp2p.New(libp2p.NoListenAddrs)
	if err != nil {
		return "", err
	}
	tester, err := startTester(node, dialer)
	if err != nil {
		return "", err
	}
	if _, err := command(node, []string{"dial", server}); err != nil {
		return "", err
	}
	for ctx.Err() == nil {
		result, err := tester.GetReachability(ctx, []autonatv2.Request{{Addr: request, SendDialData: true}})
		if !hasNoServer(err) {
			return map[network.Reachability]string{
				network.ReachabilityPublic:  "reachable",
				network.ReachabilityPrivate: "unreachable",
			}[result.Reachability], err
		}
		// The client learns of the server in the background.
		time.Sleep(50 * time.Millisecond)
	}
	return "", ctx.Err()
}
