/** Slows the writes that a copy would have to send again, so that it outruns them on any machine. */
import { decodeCommand } from '../../core/kv/command.ts';
import type { HashRange } from '../../core/kv/range-record.ts';
import { WriteMeter } from '../replica/write/write-meter.ts';
import type { Parent } from './parent.ts';
import { loadsOf } from './rows.ts';
import { costOfWrite, type CostSource } from './write-cost.ts';

/** Its allowance is in loads. No write waits for a child that has stopped taking them. */
export function copyMeter({ leadership, ports, status }: Parent, range: HashRange): WriteMeter {
  const source: CostSource = { range, valueBytes: (key) => leadership.replica.split.valueBytes(key) };
  return new WriteMeter({
    clock: ports.clock,
    costOf: (body) =>
      status.isCutOff ? 0 : loadsOf(costOfWrite(source, decodeCommand(body)), ports.limits.entryBytes),
    onAllowance: (isOn) => (status.slowsWrites = isOn),
  });
}
