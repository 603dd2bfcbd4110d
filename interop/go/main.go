// A stock go-libp2p node for the tests in interop/tests/peers, driven line by line; interop/README.md has the commands.
package main

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/identify"
	"github.com/libp2p/go-libp2p/p2p/protocol/ping"
)

const commandTimeout = 2 * time.Minute

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 2 && args[0] == "mdns" {
		return runMdns(args[1])
	}
	if len(args) < 3 {
		return errors.New("usage: peer KEY-TYPE SEED PORT [gossip OPTION... | dht MODE | nat OPTION... | tls OPTION...]")
	}
	key, err := identity(args[0], args[1])
	if err != nil {
		return err
	}
	if err := saveKey(key); err != nil {
		return err
	}
	options := []libp2p.Option{
		libp2p.ListenAddrStrings(listenAddr("127.0.0.1", args[2])),
		libp2p.ConnectionGater(loopbackOnly{}),
	}
	isInLab := len(args) > 3 && args[3] == "nat"
	if isInLab {
		options = natOptions(args[2], args[4:])
	}
	if len(args) == 6 && args[3] == "dht" && args[5] == "lab" {
		options = natOptions(args[2], nil)
	}
	security := noiseOnly
	hasTLS := len(args) > 3 && args[3] == "tls"
	if hasTLS {
		security = tlsOption(args[4:])
	}
	node, err := libp2p.New(append(options, libp2p.Identity(key), security, transportOption, privateOption)...)
	if err != nil {
		return err
	}
	defer node.Close()
	if err := watchIdentify(node); err != nil {
		return err
	}
	serve(node)
	execute := command
	if hasTLS {
		execute = watchConnections(node).command
	}
	if len(args) > 3 && args[3] == "gossip" {
		router, err := newGossip(node, args[4:])
		if err != nil {
			return err
		}
		execute = router.command
	}
	if len(args) >= 5 && args[3] == "dht" {
		router, err := newKademlia(node, args[4])
		if err != nil {
			return err
		}
		execute = router.command
	}
	if isInLab {
		if err := reserve(node, args[4:]); err != nil {
			return err
		}
		execute = natCommand
	}
	for _, addr := range node.Network().ListenAddresses() {
		if strings.HasPrefix(addr.String(), "/ip4/") {
			fmt.Printf("ready %s/p2p/%s\n", addr, node.ID())
			break
		}
	}

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		answer, err := execute(node, strings.Fields(lines.Text()))
		if err != nil {
			fmt.Println("error", strings.ReplaceAll(err.Error(), "\n", "; "))
		} else {
			fmt.Println("ok", answer)
		}
	}
	return lines.Err()
}

// An Ed25519 key comes from the seed, so that a restarted node is the same peer.
func identity(keyType, seed string) (crypto.PrivKey, error) {
	types := map[string]int{"rsa": crypto.RSA, "secp256k1": crypto.Secp256k1, "ecdsa": crypto.ECDSA}
	if number, ok := types[keyType]; ok {
		key, _, err := crypto.GenerateKeyPair(number, 2048)
		return key, err
	}
	if keyType != "ed25519" {
		return nil, fmt.Errorf("%q is no type of key", keyType)
	}
	fill, err := strconv.ParseUint(seed, 10, 8)
	if err != nil {
		return nil, err
	}
	bytes := make([]byte, ed25519.SeedSize)
	for index := range bytes {
		bytes[index] = byte(fill)
	}
	return crypto.UnmarshalEd25519PrivateKey(ed25519.NewKeyFromSeed(bytes))
}

func command(node host.Host, words []string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	ctx = network.WithAllowLimitedConn(ctx, "the tests use circuits")
	if len(words) == 2 && words[0] == "dial" {
		info, err := peer.AddrInfoFromString(words[1])
		if err != nil {
			return "", err
		}
		return "", node.Connect(ctx, *info)
	}
	if len(words) == 1 && words[0] == "sunk" {
		return <-sunk, nil
	}
	if len(words) < 2 {
		return "", fmt.Errorf("unknown command: %q", words)
	}
	id, err := peer.Decode(words[1])
	if err != nil {
		return "", err
	}
	switch {
	case words[0] == "ping":
		result := <-ping.Ping(ctx, node, id)
		return "", result.Error
	case words[0] == "identify":
		return identified(node, id)
	case words[0] == "interrupt" && len(words) == 3:
		return "", interruptAll(ctx, node, id, words[2])
	case words[0] == "send-and-close" && len(words) == 3:
		return "", sendAndClose(ctx, node, id, words[2])
	case words[0] == "upload" && len(words) == 5:
		return uploadAll(ctx, node, id, words[2], words[3], words[4])
	case words[0] == "exchange" && len(words) == 6:
		return exchangeAll(ctx, node, id, words[2], words[3:])
	}
	return "", fmt.Errorf("unknown command: %q", words)
}

// What identify, which runs on every new connection, has told of a peer.
func identified(node host.Host, id peer.ID) (string, error) {
	service := node.(interface{ IDService() identify.IDService }).IDService()
	for _, connection := range node.Network().ConnsToPeer(id) {
		service.IdentifyConn(connection)
	}
	agent, err := node.Peerstore().Get(id, "AgentVersion")
	if err != nil {
		return "", err
	}
	protocols, err := node.Peerstore().GetProtocols(id)
	details, _ := identifyDetails.Load(id)
	return fmt.Sprintf("%s %v %v", agent, protocols, details), err
}
