// A queue for the user's actions. Each must apply to the result of the one before, even if the user
// clicks faster than the engine answers.

export class Turns {
  #last = Promise.resolve();
  #waiting = 0;
  #onBusy;
  #onError;

  /**
   * @param {object} hooks
   * @param {(isBusy: boolean) => void} hooks.onBusy Is told whether any action is unfinished.
   * @param {(error: Error) => void} hooks.onError Gets the error of an action. Later ones still
   *   run.
   */
  constructor({ onBusy, onError }) {
    this.#onBusy = onBusy;
    this.#onError = onError;
  }

  /** Runs an action as soon as all earlier ones are done. */
  take(action) {
    this.#waiting++;
    this.#onBusy(true);
    this.#last = this.#last.then(() => this.#run(action));
    return this.#last;
  }

  async #run(action) {
    try {
      await action();
    } catch (error) {
      this.#onError(error);
    }
    this.#waiting--;
    this.#onBusy(this.#waiting > 0);
  }
}
