package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/net/upgrader"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	tls "github.com/libp2p/go-libp2p/p2p/security/tls"
)

// noiseOnly replaces the default, with which a dialer chooses TLS and no test of a Septa listener would use Noise.
var noiseOnly = libp2p.Security(noiseName, noise.New)

// tlsOption chooses the security protocols of the mode `tls`.
func tlsOption(options []string) libp2p.Option {
	switch {
	case slices.Contains(options, "defaults"):
		return libp2p.DefaultSecurity
	case slices.Contains(options, "pinned"):
		return libp2p.Security(tls.ID, newPinned)
	}
	return libp2p.Security(tls.ID, tls.New)
}

// pinned is the stock transport, told to expect one peer ID from every dialer. It is its own, which no dialer has.
type pinned struct {
	*tls.Transport
	expected peer.ID
}

func newPinned(id protocol.ID, key crypto.PrivKey, muxers []upgrader.StreamMuxer) (*pinned, error) {
	transport, err := tls.New(id, key, muxers)
	if err != nil {
		return nil, err
	}
	expected, err := peer.IDFromPrivateKey(key)
	return &pinned{transport, expected}, err
}

func (p *pinned) SecureInbound(ctx context.Context, socket net.Conn, _ peer.ID) (sec.SecureConn, error) {
	return p.Transport.SecureInbound(ctx, socket, p.expected)
}

// connections keeps the latest connection to each peer, even after it has closed.
type connections struct{ byPeer sync.Map }

func watchConnections(node host.Host) *connections {
	latest := &connections{}
	node.Network().Notify(&network.NotifyBundle{ConnectedF: func(_ network.Network, connection network.Conn) {
		latest.byPeer.Store(connection.RemotePeer().String(), connection)
	}})
	return latest
}

func (c *connections) command(node host.Host, words []string) (string, error) {
	if len(words) != 2 || !slices.Contains([]string{"muxer", "disconnect", "end"}, words[0]) {
		return command(node, words)
	}
	found, ok := c.byPeer.Load(words[1])
	if !ok {
		return "", errors.New("no connection to that peer")
	}
	connection := found.(network.Conn)
	switch words[0] {
	case "muxer":
		return muxer(connection.ConnState()), nil
	case "disconnect":
		return "", connection.Close()
	}
	return end(connection), nil
}

func muxer(state network.ConnectionState) string {
	if state.UsedEarlyMuxerNegotiation {
		return fmt.Sprint("early ", state.StreamMultiplexer)
	}
	return "multistream-select"
}

// end is empty while the connection is open. go-libp2p reports the reason only as the error of a stream.
func end(connection network.Conn) string {
	if !connection.IsClosed() {
		return ""
	}
	_, err := connection.NewStream(context.Background())
	if isGraceful(err) {
		return "graceful"
	}
	return fmt.Sprint(err)
}
