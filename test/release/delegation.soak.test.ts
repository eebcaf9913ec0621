/** Delegated calls beside a release whose leaders do not accept them. */
import { testDelegationBeside } from './support/mixed-delegation.ts';

testDelegationBeside('2c9f3268');
