"""Delay and loss between a member and one or all of its peers. The controller's traffic is not affected."""

from __future__ import annotations

from tests.lab.slowness.background import program
from tests.lab.slowness.scene import Expected, Scene

TABLE = "ip lossy"


def delay(scene: Scene) -> Expected:
    seconds = scene.random.uniform(0.08, 0.25)
    peers = _draw_peers(scene)
    addresses = [scene.stage.lab.node(peer).address for peer in peers]
    # Answers arrive on another device than the route names, which a strict filter would not accept.
    switch = "/proc/sys/net/ipv4/conf/eth0/rp_filter"
    former = int(scene.node.run(f"cat {switch} && echo 2 >{switch}").stdout)
    scene.undo.callback(scene.node.run, f"echo {former} >{switch}")
    scene.keep(program("delay", str(seconds), *addresses, network=scene.node))
    return _expected(scene, peers)


def loss(scene: Scene) -> Expected:
    percent = scene.random.randint(8, 20)
    peers = _draw_peers(scene)
    _drop(scene, scene.victim, peers, percent)
    for peer in peers:
        _drop(scene, peer, [scene.victim], percent)
    return _expected(scene, peers)


def _drop(scene: Scene, receiver: str, senders: list[str], percent: int) -> None:
    """Drop packets when they arrive. A sender's own filter would report each drop to its TCP."""
    lab = scene.stage.lab
    addresses = ", ".join(lab.node(sender).address for sender in senders)
    rule = f"ip saddr {{ {addresses} }} numgen random mod 100 < {percent} drop"
    lab.run(receiver, f"nft 'table {TABLE} {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}'")
    scene.undo.callback(lab.run, receiver, f"nft delete table {TABLE}")


def _draw_peers(scene: Scene) -> list[str]:
    """A single link has the leader at one end, because no request needs the link between two followers."""
    if scene.random.random() < 0.5:
        return scene.stage.peers(scene.victim)
    peer = scene.draw_peer()
    leader = scene.stage.leader()
    return [peer if leader == scene.victim else leader]


def _expected(scene: Scene, peers: list[str]) -> Expected:
    ends = (scene.victim, *peers) if len(peers) == 1 else (scene.victim,)
    return Expected("slow.network", ends)
