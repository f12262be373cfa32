# What DRBD 9.2.18 showed after each step of a recording: role, disk, flags, and PEER:connection/role/disk for each peer.
# `standIn` lists where the stand-in differs, and `because` says why. kernel.replay.test.ts replays the steps.
# Unlike DRBD, it never opens or writes the target of a resync. A VM there starts only when the resync has ended.
# `simulator` does the same for the simulator's model, which test/simulation/recordings.test.ts replays.
- name: cut-primary-writing-freezes
  isFreezeMode: true
  steps:
    - open a1
    - real:
        a1: Primary UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Primary/UpToDate
    - cut
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown
    - a1 resume-io 1000
    - write a1
    - real:
        a1: Primary UpToDate b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown
    - heal
    - real:
        a1: Primary UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Primary/UpToDate
- name: takeover-autopromote
  isFreezeMode: true
  steps:
    - open a1
    - cut
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown
    - open b1
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown
    - b1 resume-io 1000
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown
    - heal
    - real:
        a1: Primary UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Primary/UpToDate
- name: takeover-netoptions-default-policies
  isFreezeMode: true
  rrConflict: disconnect
  steps:
    - open a1
    - cut
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown
    - b1 net-options pvc-1 0 --fencing=dont-care
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown
    - open b1
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Primary UpToDate a1:Connecting/Unknown/DUnknown
    - heal
    - real:
        a1: Primary Outdated b1:StandAlone/Unknown/DUnknown
        b1: Primary UpToDate a1:StandAlone/Unknown/DUnknown
      simulator:
        a1: Primary UpToDate b1:Connected/Primary/UpToDate
        b1: Primary UpToDate a1:Connected/Primary/UpToDate
        because: the model assumes the worst policies, which let two Primaries connect and overwrite the older one
    - a1 secondary --force pvc-1
    - close a1
    - close b1
    - b1 connect pvc-1 0
    - a1 connect pvc-1 1 --discard-my-data
    - real:
        a1: Secondary UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Secondary/UpToDate
- name: takeover-helper7-force-secondary
  isFreezeMode: true
  steps:
    - open a1
    - cut
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown
    - b1 net-options pvc-1 0 --fencing=dont-care
    - open b1
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Primary UpToDate a1:Connecting/Unknown/Outdated
      standIn:
        b1: Primary UpToDate a1:Connecting/Unknown/DUnknown
      because: the recording unlocked with a fence-peer helper, which freeze mode forbids
      simulator:
        b1: Primary UpToDate a1:Connecting/Unknown/DUnknown
        because: the model has no fence-peer helper either
    - heal
    - real:
        a1: Secondary UpToDate io-fails b1:Connected/Primary/UpToDate
        b1: Primary UpToDate a1:Connected/Secondary/UpToDate
      simulator:
        a1: Primary UpToDate b1:Connected/Primary/UpToDate
        b1: Primary UpToDate a1:Connected/Primary/UpToDate
        because: the model assumes the worst policies, which let two Primaries connect and overwrite the older one
- name: takeover-loser-demoted-before-heal
  isFreezeMode: true
  steps:
    - open a1
    - cut
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown
    - b1 net-options pvc-1 0 --fencing=dont-care
    - open b1
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Primary UpToDate a1:Connecting/Unknown/DUnknown
    - a1 secondary --force pvc-1
    - real:
        a1: Secondary UpToDate frozen io-fails b1:Connecting/Unknown/DUnknown
      simulator:
        a1: Secondary UpToDate b1:Connecting/Unknown/DUnknown
        because: the model demotes and closes a device in one step
    - close a1
    - heal
    - real:
        a1: Secondary UpToDate b1:Connected/Primary/UpToDate
        b1: Primary UpToDate a1:Connected/Secondary/UpToDate
- name: blackholed-b1-disconnect-force
  isFreezeMode: true
  steps:
    - open a1
    - cut
    - b1 disconnect pvc-1 0 --force
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:StandAlone/Unknown/DUnknown
- name: healthy-b1-disconnect-plain
  isFreezeMode: true
  steps:
    - open a1
    - b1 disconnect pvc-1 0
    - write a1
    - real:
        a1: Primary UpToDate b1:Connecting/Unknown/Outdated
        b1: Secondary Outdated a1:StandAlone/Unknown/DUnknown
    - b1 connect pvc-1 0
    - close a1
    - real:
        a1: Secondary UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Secondary/UpToDate
- name: healthy-b1-disconnect-force
  isFreezeMode: true
  steps:
    - open a1
    - b1 disconnect pvc-1 0 --force
    - real:
        a1: Primary UpToDate frozen b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:StandAlone/Unknown/DUnknown
- name: power-off-peer-thaw-0
  isFreezeMode: true
  steps:
    - open a1
    - isolate b1
    - frozen a1
    - a1 resume-io 1000
    - real:
        a1: Primary UpToDate b1:Connecting/Unknown/DUnknown
- name: interplay-quorum
  isFreezeMode: true
  tieBreaker: a2
  steps:
    - open a1
    - cut
    - real:
        a1: Primary UpToDate frozen a2:Connected/Secondary/Diskless b1:Connecting/Unknown/DUnknown
        a2: Secondary Diskless a1:Connected/Primary/UpToDate b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate no-quorum a1:Connecting/Unknown/DUnknown a2:Connecting/Unknown/DUnknown
- name: interplay-quorum
  isFreezeMode: true
  tieBreaker: b2
  steps:
    - open a1
    - cut
    - real:
        a1: Primary UpToDate frozen no-quorum b1:Connecting/Unknown/DUnknown b2:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown b2:Connected/Secondary/Diskless
        b2: Secondary Diskless a1:Connecting/Unknown/DUnknown b1:Connected/Secondary/UpToDate
- name: interplay-quorum
  isFreezeMode: true
  tieBreaker: a2
  steps:
    - open a1
    - isolate a2
    - real:
        a1: Primary UpToDate frozen a2:Connecting/Unknown/DUnknown b1:Connected/Secondary/UpToDate
        a2: Secondary Diskless no-quorum a1:Connecting/Unknown/DUnknown b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate a1:Connected/Primary/UpToDate a2:Connecting/Unknown/DUnknown
- name: reboot-of-frozen-loser
  isFreezeMode: true
  steps:
    - open a1
    - cut
    - frozen a1
    - b1 net-options pvc-1 0 --fencing=dont-care
    - real:
        b1: Secondary UpToDate a1:Connecting/Unknown/DUnknown
    - open b1
    - reboot a1
    - real:
        a1: Secondary Consistent b1:Connecting/Unknown/DUnknown
        b1: Primary UpToDate a1:Connecting/Unknown/DUnknown
    - a1 primary --force pvc-1
    - real:
        a1: Primary UpToDate b1:Connecting/Unknown/Outdated
        b1: Primary UpToDate a1:Connecting/Unknown/DUnknown
      simulator:
        a1: Secondary Consistent b1:Connecting/Unknown/DUnknown
        because: nothing in the simulator runs primary --force
- name: power-off-peer-idle
  isFreezeMode: false
  tieBreaker: a2
  steps:
    - isolate b1
    - real:
        a1: Secondary UpToDate a2:Connected/Secondary/Diskless b1:Connecting/Unknown/DUnknown
        a2: Secondary Diskless a1:Connected/Secondary/UpToDate b1:Connecting/Unknown/DUnknown
    - reboot b1
    - restore b1
    - real:
        a1: Secondary UpToDate a2:Connected/Secondary/Diskless b1:Connected/Secondary/UpToDate
        a2: Secondary Diskless a1:Connected/Secondary/UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Secondary/UpToDate a2:Connected/Secondary/Diskless
- name: power-off-peer-under-writes
  isFreezeMode: false
  tieBreaker: b2
  steps:
    - open a1
    - isolate b1
    - real:
        a1: Primary UpToDate b1:Connecting/Unknown/DUnknown b2:Connected/Secondary/Diskless
        b2: Secondary Diskless a1:Connected/Primary/UpToDate b1:Connecting/Unknown/DUnknown
    - write a1
    - reboot b1
    - restore b1
    - real:
        a1: Primary UpToDate b1:Connected/Secondary/UpToDate b2:Connected/Secondary/Diskless
        b1: Secondary UpToDate a1:Connected/Primary/UpToDate b2:Connected/Secondary/Diskless
        b2: Secondary Diskless a1:Connected/Primary/UpToDate b1:Connected/Secondary/UpToDate
- name: cut-idle-heal
  isFreezeMode: false
  tieBreaker: a2
  steps:
    - cut
    - real:
        a1: Secondary UpToDate a2:Connected/Secondary/Diskless b1:Connecting/Unknown/DUnknown
        a2: Secondary Diskless a1:Connected/Secondary/UpToDate b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate no-quorum a1:Connecting/Unknown/DUnknown a2:Connecting/Unknown/DUnknown
    - heal
    - real:
        a1: Secondary UpToDate a2:Connected/Secondary/Diskless b1:Connected/Secondary/UpToDate
        a2: Secondary Diskless a1:Connected/Secondary/UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Secondary/UpToDate a2:Connected/Secondary/Diskless
- name: cut-under-writes-heal-resync
  isFreezeMode: false
  tieBreaker: a2
  steps:
    - open a1
    - real:
        a1: Primary UpToDate a2:Connected/Secondary/Diskless b1:Connected/Secondary/UpToDate
        a2: Secondary Diskless a1:Connected/Primary/UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Primary/UpToDate a2:Connected/Secondary/Diskless
    - cut
    - real:
        a1: Primary UpToDate a2:Connected/Secondary/Diskless b1:Connecting/Unknown/DUnknown
        a2: Secondary Diskless a1:Connected/Primary/UpToDate b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate no-quorum a1:Connecting/Unknown/DUnknown a2:Connecting/Unknown/DUnknown
- name: split-brain
  isFreezeMode: false
  steps:
    - cut
    - open a1
    - open b1
    - real:
        a1: Primary UpToDate b1:Connecting/Unknown/DUnknown
        b1: Primary UpToDate a1:Connecting/Unknown/DUnknown
    - heal
    - real:
        a1: Primary UpToDate b1:StandAlone/Unknown/DUnknown
        b1: Primary UpToDate a1:StandAlone/Unknown/DUnknown
    - close a1
    - close b1
    - real:
        a1: Secondary UpToDate b1:StandAlone/Unknown/DUnknown
        b1: Secondary UpToDate a1:StandAlone/Unknown/DUnknown
    - b1 connect pvc-1 0 --discard-my-data
    - a1 connect pvc-1 1
    - real:
        a1: Secondary UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Secondary/UpToDate
- name: graceful-down
  isFreezeMode: false
  steps:
    - open a1
    - b1 disconnect pvc-1 0
    - real:
        a1: Primary UpToDate b1:Connecting/Unknown/DUnknown
        b1: Secondary Outdated a1:StandAlone/Unknown/DUnknown
- name: quorum-loss-suspend-io-and-io-error
  isFreezeMode: false
  tieBreaker: a2
  steps:
    - open b1
    - cut
    - real:
        a1: Secondary UpToDate a2:Connected/Secondary/Diskless b1:Connecting/Unknown/DUnknown
        a2: Secondary Diskless a1:Connected/Secondary/UpToDate b1:Connecting/Unknown/DUnknown
        b1: Primary UpToDate no-quorum a1:Connecting/Unknown/DUnknown a2:Connecting/Unknown/DUnknown
    - heal
    - real:
        a1: Secondary UpToDate a2:Connected/Secondary/Diskless b1:Connected/Primary/UpToDate
        a2: Secondary Diskless a1:Connected/Secondary/UpToDate b1:Connected/Primary/UpToDate
        b1: Primary UpToDate a1:Connected/Secondary/UpToDate a2:Connected/Secondary/Diskless
- name: secondary-force
  isFreezeMode: false
  tieBreaker: a2
  steps:
    - open b1
    - cut
    - real:
        a1: Secondary UpToDate a2:Connected/Secondary/Diskless b1:Connecting/Unknown/DUnknown
        a2: Secondary Diskless a1:Connected/Secondary/UpToDate b1:Connecting/Unknown/DUnknown
        b1: Primary UpToDate no-quorum a1:Connecting/Unknown/DUnknown a2:Connecting/Unknown/DUnknown
    - b1 secondary pvc-1
    - real:
        b1: Primary UpToDate no-quorum a1:Connecting/Unknown/DUnknown a2:Connecting/Unknown/DUnknown
    - b1 secondary --force pvc-1
    - real:
        b1: Secondary UpToDate no-quorum io-fails a1:Connecting/Unknown/DUnknown a2:Connecting/Unknown/DUnknown
    - open a1
    - real:
        a1: Primary UpToDate a2:Connected/Secondary/Diskless b1:Connecting/Unknown/DUnknown
        a2: Secondary Diskless a1:Connected/Primary/UpToDate b1:Connecting/Unknown/DUnknown
        b1: Secondary UpToDate no-quorum io-fails a1:Connecting/Unknown/DUnknown a2:Connecting/Unknown/DUnknown
    - close b1
    - real:
        b1: Secondary UpToDate no-quorum a1:Connecting/Unknown/DUnknown a2:Connecting/Unknown/DUnknown
    - heal
    - real:
        a1: Primary UpToDate a2:Connected/Secondary/Diskless b1:Connected/Secondary/UpToDate
        a2: Secondary Diskless a1:Connected/Primary/UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Primary/UpToDate a2:Connected/Secondary/Diskless
- name: detach-local-disk
  isFreezeMode: false
  steps:
    - open a1
    - a1 detach 1000
    - real:
        a1: Primary Diskless b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Primary/Diskless
      standIn:
        a1: Primary UpToDate b1:Connected/Secondary/UpToDate
        b1: Secondary UpToDate a1:Connected/Primary/UpToDate
      because: disks fail only in the simulator
- name: writer-and-tie-breaker-lost
  isFreezeMode: true
  tieBreaker: b2
  steps:
    - a1 resource-options pvc-1 --quorum=off
    - open b1
    - real:
        a1: Secondary UpToDate b1:Connected/Primary/UpToDate b2:Connected/Secondary/Diskless
    - isolate b2
    - b1 disconnect pvc-1 0 --force
    - real:
        a1: Secondary Consistent b1:Connecting/Unknown/DUnknown b2:Connected/Secondary/Diskless
    - real:
        a1: Secondary UpToDate b1:Connecting/Unknown/DUnknown b2:Connecting/Unknown/DUnknown
- name: skipped-replica
  isFreezeMode: true
  steps:
    - a1 outdate 1000
    - open b1
    - real:
        a1: Secondary Outdated b1:Connected/Primary/UpToDate
      standIn:
        a1: Secondary UpToDate b1:Connected/Primary/UpToDate
      because: the stand-in refuses to outdate a connected replica; the simulator models this fault of DRBD
      simulator:
        a1: Secondary UpToDate b1:Connected/Primary/UpToDate
        because: nothing in the simulator runs outdate; its replicas are skipped through a race at a reconnection
