import { reportCodec } from '@runtime-enforcer/rpc/report-codec';
import { expect, it } from 'vitest';
import { UNTAGGED_RELEASES, type UntaggedRelease } from '../../../tools/release/version.ts';
import { readRecording } from './command-behaviour.ts';
import { FULL_REPORT, type RecordedReport, toPlainReport } from './full-report.ts';

function readReportOf(release: UntaggedRelease | undefined): RecordedReport {
  return (
    (release && readRecording<RecordedReport>(release, 'reports')[0]) ?? expect.fail('no report is recorded')
  );
}

it.each(UNTAGGED_RELEASES)('reads a report of $name as that release did', (release) => {
  const { sent, read } = readReportOf(release);
  const report = reportCodec.decode(Buffer.from(sent, 'base64'));
  expect(report).toMatchObject({ violations: { entries: [{}] }, observations: { entries: [{}] } });
  expect(toPlainReport(report)).toEqual(read);
});

it('sends the released fields in the bytes from which the previous release read all of them', () => {
  const { sent, read } = readReportOf(UNTAGGED_RELEASES.at(-1));
  expect(read).toEqual(toPlainReport(FULL_REPORT));
  expect(Buffer.from(reportCodec.encode(FULL_REPORT)).toString('base64')).toBe(sent);
});
