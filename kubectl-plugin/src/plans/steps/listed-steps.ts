// Builds the list of workloads that the command `workloads` and the browser page show, each with its next step.
import type { LabelSelector } from '@runtime-enforcer/kube/label-selector';
import type { Printer } from '../../base/line.ts';
import type { Warning } from '../../base/terminal.ts';
import type { AbsentWorkload } from '../../forecast/absent-workloads.ts';
import { listAbsentWorkloads, type NamedReadiness } from '../../forecast/listed-readiness.ts';
import type { AdvisedWorkload } from '../../forecast/listed-workload.ts';
import type { Namespace } from '../../model/namespace.ts';
import { warnOfDoubleShellRules } from '../../views/advice/wider-shell-rule.ts';
import { StepChoices } from './step-choices.ts';
import { describeWaiting, toAdvisedWorkload } from './step-wording.ts';
import { isSelected } from './workload-steps.ts';

/** The workloads of one namespace, each with its next step as it is printed. */
export class StepListing {
  readonly #verdicts: readonly NamedReadiness[];
  readonly #choices: StepChoices;
  readonly #printer: Printer;

  constructor(namespace: Namespace, verdicts: readonly NamedReadiness[], printer: Printer) {
    this.#verdicts = verdicts;
    this.#choices = new StepChoices(namespace, verdicts);
    this.#printer = printer;
  }

  /** Lists the workloads by name, each with its number of violations and the command to run next. */
  list(selector?: LabelSelector): readonly AdvisedWorkload[] {
    return this.#choices.workloads
      .filter((each) => isSelected(each, selector))
      .map((workload) => toAdvisedWorkload(this.#choices.choose(workload), this.#printer));
  }

  /**
   * Lists the workloads that `protect --ready-after` keeps in monitor mode but that `rows` lacks, such as a finished
   * Job. Each has the command to run next.
   */
  listAbsent(rows: readonly AdvisedWorkload[]): AbsentWorkload[] {
    return listAbsentWorkloads(this.#verdicts, rows).map((verdict) => {
      const { title, readiness } = verdict;
      const waiting = this.#choices.chooseWaiting(verdict);
      if (waiting === undefined) return { title, readiness, nextStep: '', advice: '' };
      return { title, ...describeWaiting(waiting, this.#printer) };
    });
  }

  /** Warns of each workload whose shells are denied both by its own policy and by a wider policy. */
  warnOfShellRules(selector?: LabelSelector): Warning[] {
    return warnOfDoubleShellRules(this.#choices.workloads.filter((each) => isSelected(each, selector)));
  }
}
